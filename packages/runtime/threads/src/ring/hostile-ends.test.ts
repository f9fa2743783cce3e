/**
 * One end of a ring overwrites shared words that belong to the other. The other end must lose nothing but that ring.
 */

import { MessageChannel } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { createDoorbellMemory, Doorbell } from './doorbell.ts';
import { FLAG_RELEASED, HELD, MAGIC, PADDING_BYTES_MIN, SENT, TYPE_PADDING } from './frame.ts';
import {
  CONSUMED_FRAMES,
  createRingMemory,
  PUBLISHED_FRAMES,
  type RingMemory,
  readLedger,
  SHAPES_LENGTH,
  TAIL,
  WRITTEN_FRAMES,
} from './memory.ts';
import { PortReceiver } from './out-of-band.ts';
import { Pump } from './pump.ts';
import { RingReader } from './reader.ts';
import { RedeliveringReader } from './redelivering-reader.ts';
import { AnnouncingDecoder, AnnouncingEncoder, RecordingSink, sleepingBell } from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

const INT32_MIN = -(2 ** 31);
const INT32_MAX = 2 ** 31 - 1;

/** Publishes one padding frame, as a writer that never sends real frames would. */
function publishPadding(memory: RingMemory): void {
  const control = new Int32Array(memory.control);
  const words = new Int32Array(memory.data);
  const tail = control[TAIL]!;
  const at = (tail & (memory.data.byteLength - 1)) >> 2;
  words[at] = (MAGIC << 24) | PADDING_BYTES_MIN;
  words[at + 1] = TYPE_PADDING;
  Atomics.store(control, TAIL, (tail + PADDING_BYTES_MIN) | 0);
}

describe('a writer', () => {
  it.each([false, true])(
    'cannot set the marks of a reader: such a frame is rejected (redelivers: %s)',
    (redelivers) => {
      const memory = createRingMemory(1_024, { redelivers });
      const { bell } = sleepingBell();
      const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: bell });
      const Reader = redelivers ? RedeliveringReader : RingReader;
      const reader = new Reader(memory, new AnnouncingDecoder(), { writerDoorbell: bell });
      const sink = new RecordingSink();
      for (const payload of ['marked', 'next']) writer.write(1, 0, 0, 0, 0, 0, payload, undefined);
      new Int32Array(memory.data)[1]! |= FLAG_RELEASED << 24;
      writer.flush();
      reader.drain(10, sink);
      expect([sink.refusals.map(({ reason }) => reason), sink.payloads]).toEqual([['header'], ['next']]);
    },
  );

  it('that publishes only padding does not starve the timers of the reading node', () => {
    const memory = createRingMemory();
    const { bell } = sleepingBell();
    const reader = new RingReader(memory, new AnnouncingDecoder(), { writerDoorbell: bell });
    const microtasks: (() => void)[] = [];
    let immediates = 0;
    let time = 0;
    const pump = new Pump(
      new Doorbell(createDoorbellMemory(1), 0, () => {}),
      {
        // Simulates another thread writing in between.
        microtask: (task) =>
          void microtasks.push(() => {
            publishPadding(memory);
            task();
          }),
        immediate: () => immediates++,
        now: () => (time += 0.001),
      },
      { cores: 2 },
    );
    pump.add(reader, new RecordingSink());
    publishPadding(memory);
    pump.start();
    let turns = 0;
    for (let task = microtasks.shift(); task !== undefined && turns < 100_000; task = microtasks.shift(), turns++)
      task();
    expect(turns).toBeLessThan(100_000);
    expect(immediates).toBe(1);
  });

  it('with corrupt counts is credited with at most as many frames as its ring can hold', () => {
    const memory = createRingMemory(1_024);
    const control = new Int32Array(memory.control);
    for (const [written, consumed] of [
      [INT32_MAX, 0],
      [0, INT32_MIN],
      [-5, 7],
      [1_000_000, -1_000_000],
    ] as const) {
      control[WRITTEN_FRAMES] = written;
      control[CONSUMED_FRAMES] = consumed;
      control[PUBLISHED_FRAMES] = consumed;
      for (const count of Object.values(readLedger(memory))) {
        expect(count).toBeGreaterThanOrEqual(0);
        expect(count).toBeLessThanOrEqual(64);
      }
    }
  });
});

describe('a writer into a ring that redelivers', () => {
  it('cannot pin the ring by clearing the marks of its reader', () => {
    const memory = createRingMemory(1_024, { redelivers: true });
    const words = new Int32Array(memory.data);
    const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: sleepingBell().bell });
    const reader = new RedeliveringReader(memory, new AnnouncingDecoder(), { writerDoorbell: sleepingBell().bell });
    const sink = new RecordingSink();
    sink.verdict = () => HELD;
    for (let n = 0; n < 3; n++) writer.write(1, 0, 0, 0, 0, 0, n, undefined);
    writer.flush();
    reader.drain(10, sink);
    const [first, second, third] = sink.seen.map(({ position }) => position) as [number, number, number];
    reader.release(second);
    // Clear the released mark.
    const at = (second >> 2) + 1;
    words[at] = words[at]! & ~(FLAG_RELEASED << 24);
    reader.release(first);
    expect(writer.freeBytes).toBeLessThan(1_024);
    reader.release(third);
    expect(writer.freeBytes).toBe(1_024);
    expect(reader.counters.givenUp).toBe(1);
  });
});

describe('a reader', () => {
  it('that corrupts the length of the shape log breaks neither the writer nor the next reader', () => {
    for (const length of [-4, INT32_MIN, INT32_MAX, 3, 1 << 20]) {
      const memory = createRingMemory(1_024, { redelivers: true });
      const control = new Int32Array(memory.control);
      const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: sleepingBell().bell });
      control[SHAPES_LENGTH] = length;
      expect(writer.write(1, 0, 0, 0, 0, 0, { a: 1 }, undefined)).toBe(SENT);
      control[SHAPES_LENGTH] = length;
      expect(writer.write(1, 0, 0, 0, 0, 0, { b: 2 }, undefined)).toBe(SENT);
      writer.flush();
      const next = new RedeliveringReader(memory, new AnnouncingDecoder(), { writerDoorbell: sleepingBell().bell });
      expect(next.recover()).toBe(2);
      const sink = new RecordingSink();
      next.drain(10, sink);
      expect(sink.payloads).toEqual([{ a: 1 }, { b: 2 }]);
    }
  });
});

describe('an out-of-band channel', () => {
  it('skips messages with an invalid id', () => {
    const { port1, port2 } = new MessageChannel();
    const receiver = new PortReceiver(port2);
    const bytes = Uint8Array.of(1);
    for (const id of [Number.NaN, 0.5, Number.POSITIVE_INFINITY, '1', undefined])
      port1.postMessage({ id, bytes, transfers: [] });
    port1.postMessage({ id: 1, bytes, transfers: [] });
    expect(receiver.take(1)).toEqual({ bytes, transfers: [] });
    expect(receiver.dropped).toBe(5);
    port1.close();
  });

  it('keeps one part for each survivor id, until another id is requested', () => {
    const { port1, port2 } = new MessageChannel();
    const receiver = new PortReceiver(port2);
    for (const [index, id] of [1, 1, 2, 3, 4, 5].entries())
      port1.postMessage({ id, bytes: Uint8Array.of(index), transfers: [] });
    receiver.expectSurvivors([1, 3, 4], 0);
    expect([4, 1].map((id) => receiver.take(id)?.bytes[0])).toEqual([4, 0]);
    expect(receiver.dropped).toBe(2);
    expect([5, 3].map((id) => receiver.take(id)?.bytes[0])).toEqual([5, undefined]);
    expect(receiver.dropped).toBe(3);
    port1.close();
  });

  it('that is flooded applies its extra skip allowance once, not on every take', () => {
    const { port1, port2 } = new MessageChannel();
    const receiver = new PortReceiver(port2);
    for (let n = 0; n < 3_000; n++) port1.postMessage({ id: 1, bytes: Uint8Array.of(1), transfers: [] });
    receiver.expectSurvivors([2, 3], 100);
    receiver.take(2);
    expect(receiver.dropped).toBe(100 + 1_024);
    receiver.take(3);
    expect(receiver.dropped).toBe(100 + 2 * 1_024);
    port1.close();
  });
});

describe('a doorbell that others have overwritten', () => {
  it('does not keep a node with work asleep, because the node re-checks periodically', () => {
    const bells = createDoorbellMemory(1);
    const mine = new Doorbell(bells, 0, () => {});
    const memory = createRingMemory();
    const reader = new RingReader(memory, new AnnouncingDecoder(), { writerDoorbell: sleepingBell().bell });
    const tasks: (() => void)[] = [];
    const push = (task: () => void): void => void tasks.push(task);
    const run = (): void => {
      for (let task = tasks.shift(); task !== undefined; task = tasks.shift()) task();
    };
    let time = 0;
    const pump = new Pump(mine, { microtask: push, immediate: push, now: () => (time += 0.001) }, { cores: 2 });
    const sink = new RecordingSink();
    pump.add(reader, sink);
    pump.start();
    run();
    expect(pump.isAsleep).toBe(true);
    new Int32Array(bells)[0] = 7;
    let wakes = 0;
    const theirs = new Doorbell(bells, 0, () => wakes++);
    const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: theirs });
    writer.write(1, 0, 0, 0, 0, 0, 'lost', undefined);
    writer.flush();
    expect(wakes).toBe(0);
    pump.recheck();
    run();
    expect(sink.payloads).toEqual(['lost']);
    // The re-check also repairs the doorbell.
    pump.recheck();
    new Int32Array(bells)[0] = 7;
    pump.recheck();
    writer.write(1, 0, 0, 0, 0, 0, 'heard', undefined);
    writer.flush();
    expect(wakes).toBe(1);
  });
});
