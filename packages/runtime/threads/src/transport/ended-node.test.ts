/** A node's next incarnation must not inherit the requests, replies or names of the previous one. */

import * as util from 'node:util';
import { MessageChannel } from 'node:worker_threads';
import { type Down, defineActor, FrameType, type Kernel, type Ref } from '@troupe/actors';
import { Names } from '@troupe/actors/host';
import { Encoder, valueInspector } from '@troupe/codec';
import { expect, it } from 'vitest';
import { createDoorbellMemory, createRingMemory, Doorbell, RingWriter } from '../ring/index.ts';
import { DATA, HostileNode, REPLY, Stage } from './hostile-node.fixture.ts';
import type { RingMade } from './outbound-lane.ts';

const endings: (() => void)[] = [];
/** Finishes stopping only when the test lets it. */
const Reluctant = defineActor(import.meta, 'Reluctant', {
  init: () => ({}),
  on: { get: () => 1 },
  hooks: { stopped: () => new Promise<void>((resolve) => void endings.push(resolve)) },
});

const Watcher = defineActor(import.meta, 'Watcher', {
  init: () => ({ downs: 0 }),
  on: {
    watch: (_state, ref: Ref<object>, ctx) => ctx.monitor(ref),
    tie: (_state, ref: Ref<object>, ctx) => ctx.link(ref),
    downs: (state) => state.downs,
  },
  signals: {
    down(state, _: Down) {
      state.downs++;
    },
    exit(state) {
      state.downs++;
    },
  },
});

function end(stage: Stage, node: number): void {
  stage.transport.disconnect(node, false);
  stage.kernel.nodeDown(node, 'it ended', false);
}

const tableOf = (kernel: Kernel) =>
  (kernel.use(Names) as unknown as { readonly table: ReadonlyMap<string, unknown> }).table;

it('a reply to a dead node does not reach its next incarnation, which reuses request ids', async () => {
  await using stage = new Stage();
  const id = stage.idOf((await stage.system.spawn(Reluctant, undefined, { node: 'main' })) as never);
  {
    using before = new HostileNode(stage, 1);
    await before.control({ op: 'stop', id, request: 1 });
    await stage.until('the actor to be stopping', () => endings.length > 0);
    end(stage, 1);
  }
  using next = new HostileNode(stage, 1);
  await next.control({ op: 'name-find', name: 'nobody', request: 2 });
  for (const ended of endings.splice(0)) ended();
  await stage.until('the actor to have stopped', () => stage.counters.stopped === 1);
  await next.control({ op: 'name-find', name: 'nobody', request: 3 });
  await next.answerTo(3);
  expect(next.heard.map(({ payload }) => (payload as { request?: number }).request)).not.toContain(1);
});

it('a dead node loses its names, including those it was still waiting for', async () => {
  await using stage = new Stage();
  using owner = new HostileNode(stage, 2);
  using node = new HostileNode(stage, 1);
  await owner.control({ op: 'name-claim', name: 'theirs', supervisor: 2, request: 1 });
  const claim = (await owner.answerTo(1)).value;
  await node.control({ op: 'name-claim', name: 'its', supervisor: 1, request: 1 });
  await node.answerTo(1);
  expect([...tableOf(stage.kernel).keys()]).toEqual(['theirs', 'its']);
  await node.control({ op: 'name-claim', name: 'theirs', supervisor: 1, request: 2 });
  const request = await stage.heard(owner, 'answer-me');
  end(stage, 1);
  await owner.control({ op: 'name-release', name: 'theirs', claim });
  await owner.control({ op: 'answer', request });
  await owner.isRead();
  expect([...tableOf(stage.kernel).keys()]).toEqual([]);
});

it('monitoring or linking to an actor on a node that is down gives one signal each', async () => {
  await using stage = new Stage();
  new HostileNode(stage, 1)[Symbol.dispose]();
  end(stage, 1);
  const theirs = stage.kernel.refs.known(1, 5) as unknown as Ref<object>;
  const watcher = await stage.system.spawn(Watcher, undefined, { node: 'main' });
  await watcher.ask.watch(theirs);
  await watcher.ask.tie(theirs);
  expect(await watcher.ask.downs()).toBe(2);
  new HostileNode(stage, 1)[Symbol.dispose]();
  end(stage, 1);
  expect(await watcher.ask.downs()).toBe(2);
});

it('the frames of a dead node are all read when it exits, even those for a full mailbox', async () => {
  await using stage = new Stage();
  const slow = await stage.system.spawn(Slow, undefined, { node: 'main', mailbox: { capacity: 1 } });
  const target = stage.idOf(slow as never);
  {
    using before = new HostileNode(stage, 1);
    // More than the overflow allowance.
    for (let n = 0; n < 6_000; n++) await before.say(DATA, { type: FrameType.Tell, target });
    await before.say(REPLY, { type: FrameType.Control, payload: { op: 'no-such' } });
    before.publish();
    end(stage, 1);
    expect(stage.counters.framesRefused).toBe(1);
    expect(stage.counters.enqueued).toBe(6_000);
  }
  await stage.until('a handler to wait', () => waiting.length > 0);
  for (const go of waiting.splice(0)) go();
  await stage.until('all messages to be handled', () => stage.counters.ended === 6_000);
});

it('a ring that a dead writer had already offered is not read again when main hands it over', async () => {
  await using stage = new Stage();
  const slow = await stage.system.spawn(Slow, undefined, { node: 'main' });
  const memory = createRingMemory(1 << 16, { redelivers: true });
  const writer = new RingWriter(memory, new Encoder({ inspector: valueInspector(util) }), {
    doorbell: new Doorbell(createDoorbellMemory(1), 0, () => {}),
  });
  for (let n = 0; n < 3; n++) writer.write(FrameType.Tell, 0, stage.idOf(slow as never), 0, 0, 0, undefined, undefined);
  writer.flush();
  const { port1, port2 } = new MessageChannel();
  const outOfBand = new MessageChannel();
  stage.transport.connect(1, port1, 1);
  stage.kernel.nodeUp(1);
  const made: RingMade = { id: '1/1/0', lane: DATA, memory, outOfBand: outOfBand.port2, survives: { asksSince: 1 } };
  port2.postMessage(made, [outOfBand.port2]);
  end(stage, 1);
  stage.transport.inherit([{ id: made.id, from: 1, memory }]);
  await stage.until('a handler to wait', () => waiting.length > 0);
  for (const go of waiting.splice(0)) go();
  await stage.until('all messages to be handled', () => stage.counters.ended === stage.counters.enqueued);
  expect(stage.counters.enqueued).toBe(3);
});

const waiting: (() => void)[] = [];
const Slow = defineActor(import.meta, 'Slow', {
  init: () => ({ isOpen: false }),
  on: {
    async wait(state) {
      if (!state.isOpen) await new Promise<void>((resolve) => void waiting.push(resolve));
      state.isOpen = true;
    },
  },
});
