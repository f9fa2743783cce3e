import { describe, expect, it } from 'vitest';
import { ASLEEP, AWAKE, createDoorbellMemory, Doorbell } from './doorbell.ts';
import { FlushQueue } from './flush-queue.ts';
import { LEAVE, SENT, TAKEN } from './frame.ts';
import { createRingMemory, TAIL } from './memory.ts';
import { Pump, type PumpOptions, type PumpScheduler } from './pump.ts';
import { RingReader } from './reader.ts';
import { RedeliveringReader } from './redelivering-reader.ts';
import { AnnouncingDecoder, AnnouncingEncoder, RecordingSink } from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

/** A manually driven scheduler. Each clock read advances the time by one microsecond. */
class ManualScheduler implements PumpScheduler {
  readonly microtasks: (() => void)[] = [];
  readonly immediates: (() => void)[] = [];
  arriving: (now: number) => void = () => {};
  arrived: () => void = () => {};
  flush: () => void = () => {};
  isYielding: () => boolean = () => false;
  time = 1000;

  microtask(task: () => void): void {
    this.microtasks.push(task);
  }

  immediate(task: () => void): void {
    this.immediates.push(task);
  }

  now(): number {
    this.time += 0.001;
    return this.time;
  }

  get pending(): number {
    return this.microtasks.length + this.immediates.length;
  }

  runMicrotasks(): number {
    let count = 0;
    for (let task = this.microtasks.shift(); task !== undefined; task = this.microtasks.shift()) {
      task();
      if (++count > 100_000) throw new Error('the microtasks do not end');
    }
    return count;
  }

  /** Runs one iteration of the event loop. */
  iterate(): void {
    this.runMicrotasks();
    for (const task of this.immediates.splice(0)) {
      task();
      this.runMicrotasks();
    }
  }

  runAll(): number {
    let iterations = 0;
    for (; this.pending > 0; iterations++) this.iterate();
    return iterations;
  }
}

class Node {
  readonly scheduler = new ManualScheduler();
  readonly bells = createDoorbellMemory(3);
  wakes = 0;
  readonly bell = new Doorbell(this.bells, 0, () => this.wakes++);
  readonly pump: Pump;

  constructor(options: Partial<PumpOptions> = {}) {
    this.pump = new Pump(this.bell, this.scheduler, { cores: 2, ...options });
  }

  ring(bytes = 1 << 16): {
    writer: RingWriter;
    reader: RingReader;
    sink: RecordingSink;
    send: (count: number) => void;
  } {
    const memory = createRingMemory(bytes);
    const other = new Doorbell(this.bells, 1, () => {});
    const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: this.bell });
    const reader = new RingReader(memory, new AnnouncingDecoder(), { writerDoorbell: other });
    const sink = new RecordingSink();
    const send = (count: number): void => {
      for (let i = 0; i < count; i++) expect(writer.write(1, 0, 0, 0, 0, 0, i, undefined)).toBe(SENT);
      writer.flush();
    };
    return { writer, reader, sink, send };
  }
}

describe('a pump', () => {
  it('delivers frames between the turns of busy local actors, until the event loop is overdue', () => {
    const node = new Node();
    const { pump, scheduler } = node;
    const ring = node.ring();
    pump.add(ring.reader, ring.sink);
    pump.start();
    scheduler.runAll();
    const deliveredAfter = (milliseconds: number) => {
      scheduler.time += milliseconds;
      ring.send(1);
      for (let turn = 0; turn < 4; turn++) pump.interleave();
      scheduler.runMicrotasks();
      return ring.sink.payloads.length;
    };
    expect([0, 1, 10].map(deliveredAfter)).toEqual([1, 2, 2]);
    pump.wake();
    scheduler.runAll();
    expect(deliveredAfter(0)).toBe(4);
  });

  it('delivers frames from a ring and from the ring it stays behind in the same turn', () => {
    const node = new Node();
    const [behind, ahead] = [node.ring(), node.ring()];
    behind.reader.stayBehind(ahead.reader);
    const turns: number[][] = [];
    node.scheduler.arrived = () => turns.push([behind.sink.payloads.length, ahead.sink.payloads.length]);
    for (const { reader, sink, send } of [behind, ahead]) {
      node.pump.add(reader, sink);
      send(1);
    }
    node.pump.start();
    node.scheduler.runAll();
    expect(turns).toEqual([[1, 1]]);
  });

  it('calls arriving and arrived once per turn, passing the time if it polled', () => {
    const node = new Node({ spinMicrosMax: 1_000 });
    const { reader, sink, send } = node.ring();
    const told: (string | number)[] = [];
    node.scheduler.arriving = (now) => told.push(now === 0 ? 'arriving' : 'arriving now', sink.payloads.length);
    node.scheduler.arrived = () => told.push('arrived', sink.payloads.length);
    node.pump.add(reader, sink);
    node.pump.start();
    node.scheduler.runAll();
    expect(told).toEqual([]);
    send(2);
    node.pump.wake();
    expect(told).toEqual(['arriving', 0, 'arrived', 2]);
    // The next frame is published during polling, so the pump knows the time of that turn.
    let looks = 0;
    const { now } = ManualScheduler.prototype;
    node.scheduler.now = () => {
      if (++looks === 1) send(1);
      return now.call(node.scheduler);
    };
    node.scheduler.runMicrotasks();
    expect(told.slice(4)).toEqual(['arriving now', 2, 'arrived', 3]);
  });

  it('sleeps despite an invalid tail, which looks like a frame to the polling check', () => {
    const node = new Node();
    const memory = createRingMemory();
    const reader = new RingReader(memory, new AnnouncingDecoder(), {
      writerDoorbell: new Doorbell(node.bells, 1, () => {}),
    });
    const sink = new RecordingSink();
    node.pump.add(reader, sink);
    node.pump.start();
    new Int32Array(memory.control)[TAIL] = 13;
    expect(reader.seemsReady).toBe(true);
    expect(reader.isReady).toBe(false);
    node.scheduler.runAll();
    expect(node.pump.isAsleep).toBe(true);
    expect(reader.counters.refused.tail).toBe(1);
    expect(sink.payloads).toEqual([]);
  });

  it('still handles the frames delivered before a sink threw, in the same turn', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    let handled = 0;
    node.scheduler.arrived = () => {
      handled = sink.payloads.length;
    };
    node.pump.add(reader, {
      ...sink,
      frame: (...parts) => {
        if (sink.payloads.length === 1) throw new Error('a defect');
        return sink.frame(...parts);
      },
      refused: () => {},
    });
    node.pump.start();
    node.scheduler.runAll();
    send(2);
    expect(() => node.pump.wake()).toThrow('a defect');
    expect(handled).toBe(1);
  });

  it('sleeps with nothing scheduled when idle, and is woken by the first frame', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    expect(node.scheduler.pending).toBe(0);
    node.pump.start();
    node.scheduler.runAll();
    expect(node.pump.isAsleep).toBe(true);
    expect(node.bell.activity).toBe(ASLEEP);
    send(1);
    expect(node.wakes).toBe(1);
    expect(node.bell.activity).toBe(AWAKE);
    node.pump.wake();
    expect(sink.payloads).toEqual([0]);
    node.scheduler.runAll();
    expect(node.pump.isAsleep).toBe(true);
    node.pump.wake();
    node.pump.wake();
    node.scheduler.runAll();
    // A spurious wake-up is harmless.
    expect(node.pump.counters.sleeps).toBe(4);
    expect(sink.payloads).toEqual([0]);
  });

  it('drains what was published before it started', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    send(3);
    node.pump.add(reader, sink);
    node.pump.start();
    node.scheduler.runAll();
    expect(sink.payloads).toEqual([0, 1, 2]);
  });

  it('serves the rings round-robin, with a limited number of frames each', () => {
    const node = new Node({ framesPerRingMax: 10 });
    const order: string[] = [];
    for (const name of ['a', 'b']) {
      const { reader, sink, send } = node.ring();
      sink.verdict = () => {
        order.push(name);
        return TAKEN;
      };
      send(25);
      node.pump.add(reader, sink);
    }
    node.pump.start();
    node.scheduler.runAll();
    const turns = order
      .join('')
      .match(/a+|b+/g)
      ?.map((run) => `${run[0]}${run.length}`);
    expect(turns).toEqual(['a10', 'b20', 'a15', 'b5']);
  });

  it('lets the event loop run after a slice of frames, and after a slice of time', () => {
    const byFrames = new Node({ framesPerRingMax: 16, framesPerSliceMax: 300 });
    const flood = byFrames.ring();
    flood.send(1000);
    byFrames.pump.add(flood.reader, flood.sink);
    byFrames.pump.start();
    byFrames.scheduler.runMicrotasks();
    expect(flood.sink.seen.length).toBe(304);
    expect(byFrames.scheduler.immediates.length).toBe(1);
    byFrames.scheduler.iterate();
    expect(flood.sink.seen.length).toBe(608);
    byFrames.scheduler.runAll();
    expect(flood.sink.seen.length).toBe(1000);
  });

  it('lets the event loop run after a slice of time, whether handlers are fast, slow, or become slow', () => {
    const node = new Node({ sliceMicrosMax: 1000 });
    const { reader, sink, send } = node.ring();
    let cost = 0;
    sink.verdict = () => {
      node.scheduler.time += cost;
      return TAKEN;
    };
    node.pump.add(reader, sink);
    node.pump.start();
    node.scheduler.runAll();
    const flood = (costMs: number, count: number): number => {
      cost = costMs;
      let longestSlice = 0;
      let sliceStart = node.scheduler.time;
      send(count);
      node.pump.wake();
      while (node.scheduler.pending > 0) {
        node.scheduler.runMicrotasks();
        longestSlice = Math.max(longestSlice, node.scheduler.time - sliceStart);
        sliceStart = node.scheduler.time;
        node.scheduler.immediates.shift()?.();
      }
      return longestSlice;
    };
    // The results are how late a timer could fire, in milliseconds.
    expect(flood(0.05, 500)).toBeLessThan(2);
    expect(flood(0.0001, 1500)).toBeLessThan(2);
    expect(flood(0.0001, 1500)).toBeLessThan(2);
    // Only the first turn with slow handlers is longer, because its frame limit was tuned for fast ones.
    expect(flood(0.01, 1500)).toBeLessThan(12);
    expect(flood(0.01, 1500)).toBeLessThan(2);
    expect(sink.seen.length).toBe(6500);
  });

  it('spins for a limited time after traffic, and longer if the last gap was short', () => {
    const node = new Node({ spinMicrosMin: 20, spinMicrosMax: 50 });
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    node.pump.start();
    node.scheduler.runAll();
    const spin = (pauseMs: number): number => {
      node.scheduler.time += pauseMs;
      send(1);
      node.pump.wake();
      const start = node.scheduler.time;
      node.scheduler.runAll();
      return node.scheduler.time - start;
    };
    expect(spin(5)).toBeCloseTo(0.02, 2);
    expect(spin(0.01)).toBeCloseTo(0.05, 2);
    expect(spin(5)).toBeCloseTo(0.02, 2);
    expect(node.pump.counters.spinsLost).toBe(3);
    // With long gaps, after four unsuccessful spins it tries only one gap in eight.
    for (let i = 0; i < 41; i++) spin(5);
    expect(node.pump.counters.spinsLost).toBe(3 + 1 + 5);
    // With short gaps it always spins, and one spin in sixteen is longer in case the peer is slow to wake.
    const spins = Array.from({ length: 32 }, () => spin(0.01));
    expect(spins.filter((ms) => ms > 0.049 && ms < 0.06).length).toBeGreaterThan(25);
    expect(spins.filter((ms) => ms > 0.29 && ms < 0.33).length).toBe(2);
    // After eight unsuccessful long spins, it assumes that the peer has no CPU while this node polls.
    for (let i = 0; i < 100; i++) spin(0.01);
    const { spinsLost } = node.pump.counters;
    for (let i = 0; i < 640; i++) spin(0.01);
    expect(node.pump.counters.spinsLost - spinsLost).toBeLessThan(20);
    // After a long gap it tries again.
    spin(10);
    for (let i = 0; i < 10; i++) spin(0.01);
    expect(node.pump.counters.spinsLost - spinsLost).toBeGreaterThan(20);
  });

  it('finds frames that arrive while it spins, without a wake-up', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    node.pump.start();
    send(1);
    for (let i = 0; i < 4; i++) node.scheduler.microtasks.shift()?.();
    expect(node.scheduler.microtasks.length).toBe(1);
    send(1);
    node.scheduler.runAll();
    expect(sink.seen.length).toBe(2);
    expect(node.wakes).toBe(0);
    expect(node.pump.counters.spinsPaid).toBe(1);
  });

  it('reports flushesSoon only if a microtask will flush, even when it is stopped first', () => {
    const { pump, scheduler } = new Node();
    let flushes = 0;
    scheduler.flush = () => flushes++;
    expect(pump.flushesSoon).toBe(false);
    pump.start();
    expect(pump.flushesSoon).toBe(true);
    pump.stop();
    scheduler.runMicrotasks();
    expect([flushes, pump.flushesSoon]).toEqual([1, false]);
  });

  it('does not report flushesSoon while it waits for the event loop', () => {
    const node = new Node({ framesPerSliceMax: 1 });
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    send(1);
    node.pump.start();
    node.scheduler.runMicrotasks();
    expect([node.scheduler.immediates.length, node.pump.flushesSoon]).toEqual([1, false]);
  });

  describe('frees ring memory for the writer', () => {
    const BYTES = 1 << 16;
    /**
     * Runs turns with the given frame counts. Returns whether the ring was all free as each turn was handled, and at
     * the end.
     */
    function freeWhenHandled(turns: readonly number[], payload = ''): boolean[] {
      const node = new Node();
      const { writer, reader, sink } = node.ring(BYTES);
      const free: boolean[] = [];
      node.scheduler.arrived = () => free.push(writer.freeBytes === BYTES);
      node.pump.add(reader, sink);
      node.pump.start();
      for (const frames of turns) {
        for (let frame = 0; frame < frames; frame++) writer.write(1, 0, 0, 0, 0, 0, payload, undefined);
        writer.flush();
        node.scheduler.microtasks.shift()?.();
      }
      node.scheduler.runAll();
      expect(node.pump.isAsleep).toBe(true);
      return [...free, writer.freeBytes === BYTES];
    }

    it('before handling a batch, but after handling a single frame and before sleeping', () => {
      expect(freeWhenHandled([2])).toEqual([true, true]);
      expect(freeWhenHandled([1])).toEqual([false, true]);
    });

    it('before handling a large frame', () => {
      expect(freeWhenHandled([1], 'x'.repeat(1_000))).toEqual([true, true]);
    });

    it('even if every turn finds a single frame and the ring is never empty', () => {
      expect(freeWhenHandled([1, 1, 1, 1])).toEqual([false, true, false, true, true]);
    });

    it('immediately in a redelivering ring, whose next reader would get the frame again', () => {
      const { bell, pump, scheduler } = new Node();
      const memory = createRingMemory(BYTES, { redelivers: true });
      const reader = new RedeliveringReader(memory, new AnnouncingDecoder(), { writerDoorbell: bell });
      const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: bell });
      writer.write(1, 0, 0, 0, 0, 0, 'taken', undefined);
      writer.flush();
      const free: number[] = [];
      scheduler.arrived = () => free.push(writer.freeBytes);
      pump.add(reader, new RecordingSink());
      pump.start();
      scheduler.runAll();
      expect(free).toEqual([BYTES]);
    });
  });

  describe('that is asleep and expects a reply', () => {
    function asker(options: Partial<PumpOptions> = {}) {
      const node = new Node(options);
      const { scheduler, pump } = node;
      const { reader, sink, send } = node.ring();
      pump.add(reader, sink);
      pump.start();
      scheduler.runAll();
      /** @returns whether polling found the reply. */
      const ask = (answerMs: number): boolean => {
        scheduler.time += 10;
        const [answerAt, wakes] = [scheduler.time + answerMs, node.wakes];
        pump.expectAnswer();
        while (scheduler.microtasks.length > 0 && scheduler.time < answerAt) scheduler.microtasks.shift()?.();
        scheduler.time = answerAt;
        send(1);
        if (node.wakes > wakes) pump.wake();
        scheduler.runAll();
        expect([sink.seen.splice(0).length, pump.isAsleep]).toEqual([1, true]);
        return node.wakes === wakes;
      };
      const polled = (count: number, answerMs: number) => Array.from({ length: count }, () => ask(answerMs));
      return { node, send, ask, polled };
    }

    it('polls for slightly longer than the other node takes to wake', () => {
      expect(asker().polled(20, 0.15)).not.toContain(false);
      expect(asker().ask(0.25)).toBe(false);
    });

    it('backs off when polling fails, and resumes when it succeeds', () => {
      const { ask, polled } = asker();
      ask(1);
      expect(polled(3, 0.1)).toEqual([false, true, true]);
      // Only the first, third, seventh and so on of these asks are polled for.
      polled(2 ** 7 - 1, 1);
      expect(polled(200, 0.1).indexOf(true)).toBe(2 ** 7 - 1);
      polled(5_000, 1);
      const later = polled(1_100, 0.1);
      expect(later.slice(1_023)).not.toContain(false);
    });

    it('does not starve the event loop when a program asks in a loop', () => {
      const { node, send } = asker();
      const { scheduler, pump } = node;
      const isPolledFor = (): boolean => {
        scheduler.time += 2;
        pump.expectAnswer();
        scheduler.microtasks.shift()?.();
        if (pump.isAsleep) return false;
        send(1);
        scheduler.runMicrotasks();
        return true;
      };
      expect([isPolledFor(), isPolledFor()]).toEqual([true, false]);
      scheduler.iterate();
      expect(isPolledFor()).toBe(true);
    });

    it('does not poll if polling is disabled, or more nodes are awake than there are CPU cores', () => {
      expect(asker({ spinMicrosMax: 0 }).ask(0.1)).toBe(false);
      const { node, ask } = asker({ cores: 1 });
      new Doorbell(node.bells, 1, () => {}).set(AWAKE);
      expect(ask(0.1)).toBe(false);
    });
  });

  it('does not spin in microtasks while delivered work waits for the event loop', () => {
    const node = new Node();
    const { scheduler } = node;
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    node.pump.start();
    scheduler.runAll();
    // The dispatcher has used up its time slice, so it continues in an immediate.
    let servedAt = 0;
    scheduler.arrived = () => {
      if (servedAt > 0) return;
      scheduler.isYielding = () => servedAt === 0;
      scheduler.immediate(() => {
        servedAt = scheduler.time;
      });
    };
    const start = scheduler.time;
    send(1);
    node.pump.wake();
    scheduler.runAll();
    expect(servedAt - start).toBeLessThan(0.005);
    // After that the pump polls, as it does after any traffic.
    expect(node.pump.counters).toMatchObject({ spinsLost: 1, sleeps: 2 });
    expect(node.pump.isAsleep).toBe(true);
  });

  it('does not spin without traffic, if polling is disabled, or if more nodes are awake than there are CPU cores', () => {
    const lost = (options: Partial<PumpOptions>, busy: number, frames: number): number => {
      const node = new Node(options);
      for (let slot = 1; slot <= busy; slot++) new Doorbell(node.bells, slot, () => {}).set(AWAKE);
      const { reader, sink, send } = node.ring();
      send(frames);
      node.pump.add(reader, sink);
      node.pump.start();
      node.scheduler.runAll();
      expect(node.pump.isAsleep).toBe(true);
      return node.pump.counters.spinsLost;
    };
    expect(lost({}, 1, 1)).toBe(1);
    expect(lost({}, 1, 0)).toBe(0);
    expect(lost({}, 2, 1)).toBe(0);
    expect(lost({ cores: 3 }, 2, 1)).toBe(1);
    expect(lost({ spinMicrosMax: 0 }, 0, 1)).toBe(0);
  });

  it('sleeps on a blocked ring, and continues after resume', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    sink.verdict = () => LEAVE;
    node.pump.add(reader, sink);
    node.pump.start();
    send(2);
    node.scheduler.runAll();
    expect(node.pump.isAsleep).toBe(true);
    expect(sink.seen.length).toBe(0);
    sink.verdict = () => TAKEN;
    node.pump.resume(reader);
    node.scheduler.runAll();
    expect(sink.payloads).toEqual([0, 1]);
  });

  it('calls back a waiting writer once when it has capacity, and renews its request before sleeping', () => {
    const node = new Node();
    const { writer, reader, sink } = node.ring(1024);
    let calls = 0;
    node.pump.start();
    node.scheduler.runAll();
    while (writer.write(1, 0, 0, 0, 0, 0, 'x', undefined) === SENT);
    node.pump.awaitRoom(writer, () => calls++);
    node.scheduler.runAll();
    expect(calls).toBe(0);
    // The reader frees the whole ring. In this test the same node plays the writer, so wake it by hand.
    reader.drain(1000, sink);
    node.pump.wake();
    node.scheduler.runAll();
    expect(calls).toBe(1);
    node.pump.awaitRoom(writer, () => calls++);
    node.scheduler.runAll();
    expect(calls).toBe(2);
    while (writer.write(1, 0, 0, 0, 0, 0, 'x', undefined) === SENT);
    node.pump.awaitRoom(writer, () => calls++);
    node.pump.forgetRoom(writer);
    reader.drain(1000, sink);
    node.pump.wake();
    node.scheduler.runAll();
    expect(calls).toBe(2);
  });

  it('calls back a writer only once per turn, even if it waits again', () => {
    const node = new Node();
    const { writer } = node.ring(1024);
    let calls = 0;
    const again = (): void => {
      if (++calls < 100) node.pump.awaitRoom(writer, again);
    };
    node.pump.start();
    node.pump.awaitRoom(writer, again);
    node.scheduler.microtasks.shift()?.();
    expect(calls).toBe(1);
  });

  it('stops immediately with nothing scheduled, and can restart without running twice', () => {
    const node = new Node({ framesPerRingMax: 1 });
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    node.pump.start();
    send(10);
    node.scheduler.microtasks.shift()?.();
    expect(sink.seen.length).toBe(1);
    node.pump.stop();
    node.pump.start();
    expect(node.scheduler.pending).toBe(1);
    node.pump.stop();
    node.scheduler.runAll();
    expect(sink.seen.length).toBe(1);
    expect(node.scheduler.pending).toBe(0);
    node.pump.wake();
    node.pump.resume(reader);
    expect(node.scheduler.pending).toBe(0);
    node.pump.start();
    node.scheduler.runAll();
    expect(sink.seen.length).toBe(10);
  });

  it('keeps running after a sink throws', () => {
    const node = new Node();
    const { reader, sink, send } = node.ring();
    sink.verdict = ({ payload }) => {
      if (payload === 1) throw new Error('thrown by the sink');
      return TAKEN;
    };
    node.pump.add(reader, sink);
    node.pump.start();
    send(3);
    expect(() => node.scheduler.runAll()).toThrow('thrown by the sink');
    node.scheduler.runAll();
    expect(sink.payloads).toEqual([0, 2]);
    expect(node.pump.isAsleep).toBe(true);
  });

  it('stops serving a ring that is removed, even during its drain', () => {
    const node = new Node({ framesPerRingMax: 2 });
    const { reader, sink, send } = node.ring();
    node.pump.add(reader, sink);
    node.pump.start();
    sink.verdict = () => {
      node.pump.remove(reader);
      return TAKEN;
    };
    send(10);
    node.scheduler.runAll();
    expect(sink.seen.length).toBe(2);
    expect(node.pump.isAsleep).toBe(true);
  });
});

describe('a flush queue', () => {
  it('publishes what was written in one microtask', () => {
    const node = new Node();
    const scheduler = node.scheduler;
    const queue = new FlushQueue((task) => scheduler.microtask(task));
    const memory = createRingMemory(4096);
    const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: node.bell, onPending: queue.add });
    const reader = new RingReader(memory, new AnnouncingDecoder(), { writerDoorbell: node.bell });
    const sink = new RecordingSink();
    const write = (): number => writer.write(1, 0, 0, 0, 0, 0, 1, undefined);
    write();
    write();
    expect(scheduler.microtasks.length).toBe(1);
    expect(reader.isReady).toBe(false);
    scheduler.runMicrotasks();
    expect(reader.drain(10, sink)).toBe(2);
    write();
    queue.flush();
    expect(reader.drain(10, sink)).toBe(1);
    write();
    scheduler.runMicrotasks();
    expect(reader.drain(10, sink)).toBe(1);
    expect(scheduler.pending).toBe(0);
  });
});
