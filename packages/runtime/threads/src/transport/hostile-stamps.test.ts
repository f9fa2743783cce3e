/** Messages with missing or invalid timestamps are rejected and counted, without crashing the receiver. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type ClockOption, defineActor, FrameType, SystemCausality, type TraceEvent } from '@troupe/actors';
import { describe, expect, it } from 'vitest';
import { generator } from '../generator.fixture.ts';
import { DATA, HostileNode, REPLY, Stage } from './hostile-node.fixture.ts';

const Listener = defineActor(import.meta, 'Listener', {
  init: () => ({ heard: 0, sentAt: [] as unknown[] }),
  on: {
    hear(state, _: undefined, ctx) {
      state.heard++;
      state.sentAt.push(ctx.messageTimestamp());
    },
    heard: (state) => state.heard,
    sentAt: ({ sentAt }) => sentAt,
    times: (_state, _: undefined, ctx) => String(ctx.timestamp() !== undefined),
  },
});

/** Creates a system with the given clock, a listener, and a fake peer that can send it anything. */
async function hearing(clock: ClockOption | undefined) {
  const system = SystemCausality.of({ clock, trace: { limit: 1_000 } }, ['main', 'n1', 'n2']) as SystemCausality;
  const stage = new Stage({ causality: system.main });
  system.begins(1, 1);
  const other = new HostileNode(stage, 1);
  const listener = await stage.system.spawn(Listener, undefined, { node: 'main' });
  const end = async () => {
    other[Symbol.dispose]();
    await stage[Symbol.asyncDispose]();
  };
  return { system, stage, other, listener, target: stage.idOf(listener as never), [Symbol.asyncDispose]: end };
}

const COUNTER_MAX = 2 ** 52;
/** Invalid timestamps for a vector clock of three nodes. */
const MALFORMED: readonly unknown[] = [
  undefined,
  null,
  '5',
  {},
  [],
  // Only the Lamport time, although the system has a vector clock.
  5,
  [1],
  [1, 0, 1],
  [1, 0, 1, 0, 0],
  Array.from({ length: 5_000 }, () => 1),
  ['1', 0, 1, 0],
  [-1, 0, 1, 0],
  [0.5, 0, 1, 0],
  [Number.NaN, 0, 1, 0],
  [COUNTER_MAX + 2, 0, 1, 0],
  [1, 0, -1, 0],
  [1, 0, '1', 0],
  [1, 0, undefined, 0],
  [1, 0, COUNTER_MAX + 2, 0],
  [1, new Map([['n1', 5]]), undefined],
  [1, [1, 0, 1], undefined],
  [1, [], undefined],
];

describe('a peer that sends invalid timestamps', () => {
  it('has each message rejected, and its asks fail with the reason', async () => {
    await using all = await hearing('vector');
    const { system, stage, other, listener, target } = all;
    const before = stage.counters;
    for (const [at, extra] of MALFORMED.entries()) {
      await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra });
      await other.say(DATA, { type: FrameType.Ask, kind: 1, target, correlation: at + 1, extra });
      await other.say(REPLY, { type: FrameType.Control, payload: { op: 'room', id: target }, extra });
      await other.isRead();
    }
    expect(stage.counters.framesRefused - before.framesRefused).toBe(3 * MALFORMED.length);
    expect(stage.counters.deadMalformed - before.deadMalformed).toBe(MALFORMED.length);
    expect(await listener.ask.heard()).toBe(0);
    const failures = () => other.heard.filter(({ type }) => type === FrameType.Failure);
    await stage.until('failures', () => {
      other.drain();
      return failures().length === MALFORMED.length;
    });
    for (const { payload } of failures()) expect(payload).toMatchObject({ code: 'TROUPE_STAMP_REFUSED' });
    // A valid message is still delivered.
    await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra: [1, 0, 3, 0] });
    await other.isRead();
    await stage.until('one to be heard', () => stage.counters.enqueued - stage.counters.ended === 0);
    expect(await listener.ask.heard()).toBe(1);
    expect(system.trace().events.filter(({ kind }) => kind === 'receive')).toHaveLength(1);
    expect(stage.thrown).toEqual([]);
  });

  it('cannot pass a non-numeric value as the timestamp of a message', async () => {
    await using all = await hearing('lamport');
    const { stage, other, listener, target } = all;
    for (const times of [['soon'], [{}], [6]])
      await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra: [5, times, undefined] });
    await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra: [5, [], undefined] });
    await other.isRead();
    await stage.until('one to be heard', () => stage.counters.enqueued - stage.counters.ended === 0);
    expect(stage.counters.framesRefused).toBe(3);
    expect(await listener.ask.sentAt()).toEqual([{ time: 5, node: 'n1' }]);
  });

  it('cannot push a clock near overflow, and its messages are still delivered', async () => {
    for (const [clock, width] of [
      ['lamport', 0],
      ['vector', 3],
      ['matrix', 9],
    ] as const) {
      await using all = await hearing(clock);
      const { system, stage, other, listener, target } = all;
      for (const count of [COUNTER_MAX, COUNTER_MAX - 1, COUNTER_MAX - 2]) {
        const extra = width === 0 ? count : Array.from({ length: 1 + width }, () => count);
        await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra });
      }
      await other.isRead();
      await stage.until('all to be heard', () => stage.counters.enqueued - stage.counters.ended === 0);
      expect(await listener.ask.heard()).toBe(3);
      expect(stage.counters.framesRefused).toBe(0);
      const { times } = system.main.clock;
      expect(Math.max(...times)).toBeLessThan(1_000);
      expect(system.trace().events.length).toBeGreaterThan(5);
    }
  });

  it('is rejected by a hybrid clock if it is far in the future', async () => {
    await using all = await hearing('hybrid');
    const { stage, other, listener, target } = all;
    const ahead = Date.now() + 60_000;
    await other.say(DATA, { type: FrameType.Tell, kind: 0, target, extra: [1, ahead, 0] });
    await other.isRead();
    expect(stage.counters.framesRefused).toBe(1);
    expect(await listener.ask.heard()).toBe(0);
  });

  it('can corrupt only its own trace: invalid events are counted, and the rest are read', async () => {
    const draw = generator(7);
    const system = SystemCausality.of({ clock: 'vector', trace: { limit: 100 } }, ['main', 'n1']) as SystemCausality;
    const stage = new Stage({ causality: system.main });
    await using _ = stage;
    const { memory } = system.begins(1, 1);
    if (memory === undefined) throw new Error('unreachable');
    const words = new Int32Array(memory.bytes);
    const reals = new Float64Array(memory.bytes, 0, words.length >> 1);
    const own = (): readonly TraceEvent[] => system.trace().events.filter(({ node }) => node === 'main');
    const sane = own().length;
    let refused = 0;
    for (let round = 0; round < 200; round++) {
      for (let at = 0; at < words.length; at++)
        if (draw(3) === 0) words[at] = draw(4) === 0 ? draw(2 ** 31) - 2 ** 30 : draw(20);
      reals[0] = [5, 1e9, -1, Number.NaN, 2 ** 52, 99.5][draw(6)] as number;
      const trace = system.trace();
      expect(trace.events.filter(({ node }) => node === 'main')).toHaveLength(sane);
      const life = trace.lives.find(({ node }) => node === 'n1');
      refused += life?.refused ?? 0;
      expect(trace.events.length - sane).toBeLessThanOrEqual(100);
      expect(life?.dropped).toBeGreaterThanOrEqual(0);
      if (round % 16 === 0) await nextTurn();
    }
    expect(refused).toBeGreaterThan(1_000);
    expect(stage.thrown).toEqual([]);
  });
});
