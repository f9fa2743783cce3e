import { KERNEL_DEFAULTS, STAT_COUNT } from '@troupe/actors';
import { TOPIC_SLOTS_BYTES } from '@troupe/actors/internal';
import { expect, test } from 'vitest';
import { jsonLogger } from '../host/log.ts';
import { createDoorbellMemory, RING_BYTES_DEFAULT } from '../ring/index.ts';
import { NodeLife } from './node-life.ts';
import { nodeOptions } from './node-options.ts';

const policy = nodeOptions(1)[0]!;

function life(): NodeLife {
  const setup = {
    index: 1,
    life: 1,
    nodes: ['main', 'n1'],
    options: KERNEL_DEFAULTS,
    stats: new SharedArrayBuffer(STAT_COUNT * Float64Array.BYTES_PER_ELEMENT),
    doorbells: createDoorbellMemory(2),
    cores: 2,
    shared: {
      logLevel: new Int32Array(1),
      nameSlots: new Int32Array(1),
      topicSlots: new Int32Array(TOPIC_SLOTS_BYTES / 4),
    },
    ringBytes: RING_BYTES_DEFAULT,
    redelivery: ['none', 'none'],
    blamesWaiting: false,
    firstId: 1,
    ports: [],
    gone: [],
    orphanedRings: [],
  } as const;
  const log = jsonLogger('fatal', () => {});
  const nothing = (): void => {};
  return new NodeLife(policy, setup, log, {
    ended: nothing,
    lingers: nothing,
    made: nothing,
    settled: nothing,
    refused: nothing,
  });
}

test('an unanswered call times out with an error that names it', async () => {
  const node = life();
  await node.ready();
  const never = node.call('dance', () => new Promise<void>(() => {}), 20);
  await expect(never).rejects.toMatchObject({ code: 'TROUPE_NODE_CALL', message: expect.stringContaining("'dance'") });
  await node.terminate('the test is over');
});

test('a call in flight fails when the thread exits, and so does every later call', async () => {
  const node = life();
  await node.ready();
  const call = node.call('dance', () => new Promise<void>(() => {}));
  const failed = expect(call).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
  await node.terminate('the test is over');
  await failed;
  await expect(node.call('sing', () => Promise.resolve())).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
});

test('a thread that exits before it is ready fails with TROUPE_NODE_START', async () => {
  const node = life();
  const ready = expect(node.ready()).rejects.toMatchObject({ code: 'TROUPE_NODE_START' });
  await node.terminate('the test is over');
  await ready;
});
