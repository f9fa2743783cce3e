import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { DATA, defineActor, FrameType } from '@troupe/actors';
import { ENCODER_DEFAULTS, move } from '@troupe/codec';
import { describe, expect, it } from 'vitest';
import { createDoorbellMemory, Doorbell, FlushQueue, type Pump } from '../ring/index.ts';
import { HostileNode, Stage } from './hostile-node.fixture.ts';
import { type LaneSetup, OutboundLane } from './outbound-lane.ts';

const Sink = defineActor(import.meta, 'Sink', {
  init: () => ({}),
  on: {
    put(_state, _parts: { bytes: ArrayBuffer; view?: Uint8Array }) {},
    async *read(_state, _parts: { bytes: ArrayBuffer }) {},
  },
});

it('a ring is announced to its reader before main, in case the writer dies in between', async () => {
  await using stage = new Stage();
  const [first, second] = [new MessageChannel(), new MessageChannel()];
  const given: unknown[] = [];
  const setup: LaneSetup = {
    kernel: stage.kernel,
    pump: { forgetRoom() {} } as unknown as Pump,
    flushes: new FlushQueue(() => {}),
    doorbell: new Doorbell(createDoorbellMemory(1), 0, () => {}),
    ringBytes: () => 1 << 16,
    nextRingId: () => '0/1/0',
    reports: {
      made: ({ id, life }) => {
        const { port2 } = life === 1 ? first : second;
        given.push(id, life, (receiveMessageOnPort(port2)?.message as { readonly id?: string } | undefined)?.id);
      },
      settled() {},
    },
  };
  const lane = new OutboundLane(setup, 1, DATA, true, first.port1, 1);
  lane.send(FrameType.Tell, 0, 1, 0, 0, 0, undefined, undefined);
  lane.detach();
  lane.attach(second.port1, 2);
  lane.release();
  for (const { port1 } of [first, second]) port1.close();
  expect(given).toEqual(['0/1/0', 1, '0/1/0', '0/1/0', 2, '0/1/0']);
});

describe('a moved buffer that is sent later', () => {
  /** Larger than the frame size limit. It is never written to, so it takes no physical memory. */
  const bytes = ENCODER_DEFAULTS.maxBytes + 1;

  async function spawnSink(stage: Stage, other: HostileNode) {
    const spawned = stage.system.spawn(Sink, undefined, { node: 'n1' });
    await other.control({ op: 'answer', request: await stage.heard(other, 'spawn'), value: 7 });
    return spawned;
  }

  async function sizesHeard(stage: Stage, other: HostileNode, type: FrameType, count: number): Promise<number[]> {
    const heard = () => other.heard.filter((frame) => frame.type === type);
    await stage.until(`${count} frames`, () => {
      other.drain();
      stage.transport.recheck();
      return heard().length === count;
    });
    return heard().map(({ payload }) => (payload as { readonly bytes: ArrayBuffer }).bytes.byteLength);
  }

  it('is still transferred after its frame waited in the backlog', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const sink = await spawnSink(stage, other);
    const buffers = [new ArrayBuffer(bytes), new ArrayBuffer(bytes)];
    for (const buffer of buffers) sink.tell.put({ bytes: move(buffer) });
    expect(stage.transport.hasRoom(1)).toBe(false);
    expect(buffers.map(({ detached }) => detached)).toEqual([true, true]);
    expect(await sizesHeard(stage, other, FrameType.Tell, 2)).toEqual([bytes, bytes]);
  });

  it('is still transferred when its stream is opened', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const stream = (await spawnSink(stage, other)).stream.read({ bytes: move(new ArrayBuffer(bytes)) });
    void stream.next().catch(() => {});
    expect(await sizesHeard(stage, other, FrameType.Ask, 1)).toEqual([bytes]);
  });

  it('is a plain buffer in the dead letters', async () => {
    await using stage = new Stage();
    using other = new HostileNode(stage, 1);
    const sink = await spawnSink(stage, other);
    const { buffer } = Uint8Array.of(1, 2, 3);
    sink.tell.put({ bytes: move(new ArrayBuffer(bytes)) });
    sink.tell.put({ bytes: move(buffer), view: new Uint8Array(buffer, 1) });
    stage.transport.disconnect(1, true);
    const payload = stage.system.deadLetters.list().at(-1)?.payload as { bytes: ArrayBuffer; view: Uint8Array };
    expect(payload.bytes).toBeInstanceOf(ArrayBuffer);
    expect(payload.view.buffer).toBe(payload.bytes);
    expect([...payload.view]).toEqual([2, 3]);
  });
});
