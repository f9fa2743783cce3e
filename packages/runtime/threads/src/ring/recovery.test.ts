import { MessageChannel } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { FULL, HELD, LEAVE, SENT, TAKEN } from './frame.ts';
import { CONSUMED_FRAMES, createRingMemory, PUBLISHED_FRAMES, type RingMemory, SHAPES_LENGTH } from './memory.ts';
import { type OutOfBandReceiver, PortReceiver, PortSender } from './out-of-band.ts';
import { RingReader } from './reader.ts';
import { RedeliveringReader } from './redelivering-reader.ts';
import {
  AnnouncingDecoder,
  AnnouncingEncoder,
  LoopbackOutOfBand,
  RecordingSink,
  sleepingBell,
} from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

const { bell } = sleepingBell();

class Node {
  readonly memory: RingMemory;
  readonly outOfBand = new LoopbackOutOfBand();
  readonly encoder = new AnnouncingEncoder();
  readonly writer: RingWriter;
  reader: RedeliveringReader;
  sink = new RecordingSink();

  constructor(bytes: number, spillBytes = bytes) {
    this.memory = createRingMemory(bytes, { redelivers: true, spillBytes });
    this.writer = new RingWriter(this.memory, this.encoder, { doorbell: bell, outOfBand: this.outOfBand });
    this.reader = this.#newReader();
    this.sink.verdict = () => HELD;
  }

  tell(payload: unknown): number {
    return this.writer.write(1, 0, 0, 0, 0, 0, payload, undefined);
  }

  drain(max = 10_000): number {
    this.writer.flush();
    return this.reader.drain(max, this.sink);
  }

  position(index: number): number {
    return this.sink.seen[index]?.position as number;
  }

  /** Simulates a crash: a new reader takes over with nothing but the shared memory. */
  dies(blamesWaiting = true, outOfBand?: OutOfBandReceiver): number {
    this.reader = this.#newReader(outOfBand);
    this.sink = new RecordingSink();
    this.sink.verdict = () => HELD;
    return this.reader.recover(blamesWaiting);
  }

  /** Like `dies`, but out-of-band content now comes through a real port, in posting order. */
  diesAndGetsPort(): Disposable & { readonly receiver: PortReceiver } {
    const { port1, port2 } = new MessageChannel();
    const receiver = new PortReceiver(port2);
    this.writer.repostOutOfBand(new PortSender(port1));
    this.dies(true, receiver);
    return { receiver, [Symbol.dispose]: () => port1.close() };
  }

  #newReader(outOfBand: OutOfBandReceiver = this.outOfBand): RedeliveringReader {
    return new RedeliveringReader(this.memory, new AnnouncingDecoder(), { writerDoorbell: bell, outOfBand });
  }
}

describe('a ring that redelivers', () => {
  it('offers the survivors from the spill area first, even one at a time or when the sink leaves them', () => {
    const node = new Node(4096);
    for (let n = 0; n < 4; n++) node.tell(n);
    node.drain();
    for (let index = 0; index < 3; index++) node.reader.moveAway(node.position(index));
    expect(node.dies()).toBe(4);
    let offers = 0;
    node.sink.verdict = () => (offers++ % 3 === 0 ? LEAVE : HELD);
    while (node.reader.isReady) {
      node.drain(1);
      node.reader.resume();
    }
    expect(node.sink.payloads).toEqual([0, 1, 2, 3]);
  });

  it('frees memory only over a prefix of released frames', () => {
    const node = new Node(4096);
    for (let i = 0; i < 4; i++) node.tell(i);
    node.drain();
    const free = node.writer.freeBytes;
    node.reader.release(node.position(1));
    node.reader.release(node.position(2));
    expect(node.writer.freeBytes).toBe(free);
    node.reader.release(node.position(0));
    expect(node.writer.freeBytes).toBeGreaterThan(free);
    node.reader.release(node.position(3));
    expect(node.writer.freeBytes).toBe(4096);
  });

  it('offers unreleased frames again in order, before newer ones, and knows their shapes', () => {
    const node = new Node(4096);
    for (let n = 0; n < 6; n++) node.tell(n % 2 === 0 ? { even: n } : { odd: n });
    node.drain();
    for (const index of [0, 1, 3]) node.reader.release(node.position(index));
    node.tell({ odd: 'unread' });
    node.writer.flush();
    expect(node.dies()).toBe(4);
    node.tell({ even: 'new' });
    node.drain();
    expect(node.sink.payloads).toEqual([{ even: 2 }, { even: 4 }, { odd: 5 }, { odd: 'unread' }, { even: 'new' }]);
    expect(node.reader.counters.refused).toEqual({ length: 0, header: 0, payload: 0, 'out-of-band': 0, tail: 0 });
    for (let index = 0; index < 5; index++) node.reader.release(node.position(index));
    expect(node.writer.freeBytes).toBe(4096);
    const control = new Int32Array(node.memory.control);
    expect(control[CONSUMED_FRAMES]).toBe(control[PUBLISHED_FRAMES]);
  });

  it('counts how many crashed incarnations began handling a frame', () => {
    const node = new Node(4096);
    for (let i = 0; i < 2; i++) node.tell(i);
    for (let life = 0; life < 6; life++) {
      const attempts: number[] = [];
      node.sink.verdict = () => {
        attempts.push(node.reader.attempts);
        return HELD;
      };
      node.drain();
      expect(attempts).toEqual([Math.min(life, 3), 0]);
      node.reader.begin(node.position(0));
      expect(node.dies()).toBe(2);
    }
  });

  it('does not count the attempt of a handler that was awaiting, unless it is suspected', () => {
    const node = new Node(4096);
    node.tell('awaits');
    const attempts: number[] = [];
    for (const blamesWaiting of [false, true, false, true, false]) {
      node.sink.verdict = () => {
        attempts.push(node.reader.attempts);
        return HELD;
      };
      node.drain();
      node.reader.begin(node.position(0));
      node.reader.wait(node.position(0));
      expect(node.dies(blamesWaiting)).toBe(1);
    }
    expect(attempts).toEqual([0, 0, 1, 1, 2]);
  });

  it('does not count the attempt on a stashed frame until it is begun again', () => {
    const node = new Node(4096);
    node.tell('aside');
    for (const [waits, isAgain, attempts] of [
      [false, false, 0],
      [true, false, 0],
      [true, true, 1],
    ] as const) {
      node.drain();
      node.reader.begin(node.position(0));
      if (waits) node.reader.wait(node.position(0));
      node.reader.putAside(node.position(0));
      if (isAgain) node.reader.begin(node.position(0));
      expect(node.dies(true)).toBe(1);
      node.drain();
      expect(node.reader.attempts).toBe(attempts);
      node.dies(true);
    }
  });

  it('keeps its capacity when many frames are stashed, and redelivers those that fit in the spill area', () => {
    const node = new Node(1024, 512);
    const kept: number[] = [];
    for (let n = 0; n < 200; n++) {
      expect(node.tell(n)).toBe(SENT);
      node.drain();
      const position = node.position(n);
      node.reader.begin(position);
      node.reader.putAside(position);
      if (node.reader.moveAway(position)) kept.push(n);
      else node.reader.release(position);
    }
    expect(node.writer.freeBytes).toBe(1024);
    expect(kept.length).toBeGreaterThan(10);
    expect(node.dies()).toBe(kept.length);
    node.drain();
    expect(node.sink.payloads).toEqual(kept);
    expect(node.reader.attempts).toBe(0);
  });

  it('redelivers only the held frames when taken frames are mixed in', () => {
    const node = new Node(4096);
    for (let i = 0; i < 6; i++) node.tell(i);
    node.sink.verdict = (frame) => ((frame.payload as number) % 2 === 0 ? TAKEN : HELD);
    node.drain();
    expect(node.dies()).toBe(3);
    node.drain();
    expect(node.sink.payloads).toEqual([1, 3, 5]);
  });

  it('offers a parked frame, and one that was being offered, again after a crash', () => {
    const node = new Node(4096);
    for (let i = 0; i < 3; i++) node.tell(i);
    node.sink.verdict = (frame) => (frame.payload === 1 ? LEAVE : TAKEN);
    node.drain();
    expect(node.dies()).toBe(2);
    node.sink.verdict = () => {
      throw new Error('the thread ends here');
    };
    expect(() => node.drain()).toThrow('the thread ends here');
    expect(node.dies()).toBe(2);
    node.drain();
    expect(node.sink.payloads).toEqual([1, 2]);
  });

  it('keeps large frames until they are freed, and posts them again to the next reader', () => {
    const node = new Node(1024);
    node.tell({ text: 'a'.repeat(3000) });
    node.tell({ text: 'b'.repeat(3000) });
    node.drain();
    node.reader.release(node.position(0));
    expect(node.dies()).toBe(1);
    expect(node.outOfBand.items.size).toBe(0);
    expect(node.writer.repostOutOfBand(node.outOfBand)).toBe(1);
    node.drain();
    expect(node.sink.payloads).toEqual([{ text: 'b'.repeat(3000) }]);
    node.reader.release(node.position(0));
    node.writer.hasRoom();
    expect(node.writer.counters.outOfBandBytes).toBe(0);
  });

  it('keeps a large frame while it is held, even in the spill area', () => {
    const node = new Node(1024);
    const large = { text: 'a'.repeat(3000) };
    node.tell(large);
    const passSmallOnes = (): void => {
      node.sink.verdict = ({ payload }) => (typeof payload === 'number' ? TAKEN : HELD);
      for (let i = 0; i < 200; i++) {
        node.tell(i);
        node.drain();
      }
      expect(node.writer.counters.outOfBandBytes).toBe(0);
    };
    for (let life = 0; life < 2; life++) {
      passSmallOnes();
      expect(node.dies(false)).toBe(1);
      expect(node.writer.repostOutOfBand(node.outOfBand)).toBe(1);
      node.drain();
      expect(node.sink.payloads).toEqual([large]);
    }
    node.reader.release(node.position(0));
    passSmallOnes();
    expect(node.writer.repostOutOfBand(node.outOfBand)).toBe(0);
  });

  it('offers large frames again regardless of the order in which they were spilled', () => {
    const node = new Node(1024);
    const [a, b, c, d, e] = [...'abcde'].map((letter) => letter.repeat(300));
    for (const text of [a, b, c, d]) node.tell(text);
    node.drain();
    node.reader.release(node.position(1));
    for (const index of [3, 2]) node.reader.moveAway(node.position(index));
    using port = node.diesAndGetsPort();
    node.tell(e);
    node.drain();
    expect(node.sink.refusals).toEqual([]);
    expect(node.sink.payloads).toEqual([d, c, a, e]);
    expect(port.receiver.dropped).toBe(1);
  });

  it.each(['a survivor', 'a new frame'])(
    'finds %s behind more than a thousand large ones that were handled',
    (last) => {
      // The spill area is too small, so the first frame pins the ring and the writer keeps all later content.
      const node = new Node(1 << 16, 64);
      const [first, handled, wanted] = ['f'.repeat(100), 'h'.repeat(8_200), 'w'.repeat(8_200)];
      node.sink.verdict = ({ payload }) => (payload === handled ? TAKEN : HELD);
      node.tell(first);
      for (let i = 0; i < 1_100; i++) node.tell(handled);
      node.drain();
      if (last === 'a survivor') node.tell(wanted);
      node.writer.flush();
      using port = node.diesAndGetsPort();
      if (last === 'a new frame') node.tell(wanted);
      node.drain();
      expect(node.sink.refusals).toEqual([]);
      expect(node.sink.payloads).toEqual([first, wanted]);
      expect(port.receiver.dropped).toBe(1_100);
    },
  );

  it('moves frames that would pin the ring to the spill area, where they also survive a crash', () => {
    const node = new Node(2048);
    const count = 3000;
    const released: number[] = [];
    const held: number[] = [];
    // The handler of every hundredth message waits forever. All others finish immediately.
    node.sink.verdict = ({ payload, position }) => {
      const { n } = payload as { n: number };
      if (n % 100 === 0) held.push(n);
      else {
        released.push(n);
        node.reader.release(position);
      }
      return HELD;
    };
    for (let n = 0; n < count; n++) {
      if (node.tell({ n }) !== SENT) {
        node.drain();
        expect(node.tell({ n })).toBe(SENT);
      }
    }
    node.drain();
    expect(held.length).toBe(30);
    expect(released.length).toBe(count - 30);
    expect(node.reader.counters.spilled).toBeGreaterThan(20);
    expect(node.dies()).toBe(30);
    node.tell({ n: 'new' });
    node.drain();
    expect(node.sink.payloads).toEqual([...held.map((n) => ({ n })), { n: 'new' }]);
    expect(new Set(node.sink.seen.map((frame) => frame.position)).size).toBe(31);
    for (let index = 0; index < 31; index += 2) node.reader.release(node.position(index));
    expect(node.dies()).toBe(15);
    node.drain();
    for (const { position } of node.sink.seen) node.reader.release(position);
    expect(node.dies()).toBe(0);
    expect(node.writer.freeBytes).toBe(2048);
    expect(node.reader.counters.strays).toBe(0);
  });

  it('marks frames in the spill area as begun', () => {
    const node = new Node(1024);
    node.tell('waits');
    node.drain();
    const waiting = node.position(0);
    node.sink.verdict = () => TAKEN;
    for (let n = 0; n < 100; n++) {
      node.tell(n);
      node.drain();
    }
    expect(node.reader.counters.spilled).toBe(1);
    node.reader.begin(waiting);
    expect(node.dies()).toBe(1);
    node.sink.verdict = () => HELD;
    let attempts = 0;
    node.sink.verdict = () => {
      attempts = node.reader.attempts;
      return LEAVE;
    };
    node.drain();
    expect(attempts).toBe(1);
    node.reader.resume();
    node.drain();
    expect(attempts).toBe(1);
    node.sink.verdict = () => TAKEN;
    node.reader.resume();
    node.drain();
    expect(node.sink.payloads).toEqual(['waits']);
    expect(node.dies()).toBe(0);
  });

  it('stays pinned while the spill area is full, and recovers when frames are released', () => {
    const node = new Node(1024, 128);
    let refused = 0;
    for (let n = 0; n < 200; n++) {
      if (node.tell(n) !== SENT) {
        node.drain();
        if (node.tell(n) !== SENT) refused++;
      }
      // Hold the odd frames.
      node.sink.verdict = ({ payload }) => ((payload as number) % 2 === 0 ? TAKEN : HELD);
      node.drain();
    }
    expect(refused).toBeGreaterThan(0);
    for (const { payload, position } of node.sink.seen) {
      if ((payload as number) % 2 === 1) node.reader.release(position);
    }
    expect(node.writer.freeBytes).toBe(1024);
    expect(node.tell('again')).toBe(SENT);
  });

  it('drops the duplicate left by a crash between spilling a frame and releasing the original', () => {
    const node = new Node(1024);
    node.tell('waits');
    node.drain();
    node.sink.verdict = () => TAKEN;
    for (let n = 0; n < 100 && node.reader.counters.spilled === 0; n++) {
      node.tell(n);
      node.drain();
    }
    // Restore the state before the release: the head has not moved, and the frame is not marked.
    const control = new Int32Array(node.memory.control);
    const words = new Int32Array(node.memory.data);
    control[2 * 32] = 0;
    words[1] = (words[1] as number) & ~(64 << 24);
    node.dies();
    node.drain();
    expect(node.sink.payloads.filter((payload) => payload === 'waits')).toEqual(['waits']);
  });

  it('gives the next reader all shapes, however large the frames that announced them', () => {
    const node = new Node(1 << 16);
    const kinds = Array.from({ length: 40 }, (_, n) => `key${n}`);
    for (const [n, key] of kinds.entries()) {
      expect(node.tell({ [key]: 'x'.repeat(5_000) })).toBe(SENT);
      node.drain();
      node.reader.release(node.position(n));
    }
    for (const key of kinds) node.tell({ [key]: 'small' });
    node.writer.flush();
    expect(node.dies()).toBe(40);
    node.drain();
    expect(node.sink.payloads).toEqual(kinds.map((key) => ({ [key]: 'small' })));
    expect(node.reader.counters.refused.payload).toBe(0);
  });

  it('does not announce shapes that do not fit in the log, so that a later reader can decode every frame', () => {
    const node = new Node(1 << 16);
    const kinds = Array.from({ length: 100 }, (_, n) => `key${n}${'x'.repeat(2_000)}`);
    const tellAll = (): void => {
      for (const key of kinds) {
        while (node.tell({ [key]: 1 }) !== SENT) {
          node.drain();
          for (const { position } of node.sink.seen) node.reader.release(position);
          node.sink = new RecordingSink();
          node.sink.verdict = () => HELD;
        }
      }
    };
    tellAll();
    const announced = node.encoder.mark;
    expect(announced).toBeGreaterThan(40);
    expect(announced).toBeLessThan(100);
    tellAll();
    node.writer.flush();
    expect(node.dies()).toBeGreaterThan(10);
    tellAll();
    node.drain();
    expect(node.sink.payloads.at(-1)).toEqual({ [kinds[99] as string]: 1 });
    expect(node.reader.counters.refused.payload).toBe(0);
  });

  it('does not log the announcements of frames that were never sent', () => {
    const node = new Node(1024);
    while (node.tell({ n: 1 }) === SENT);
    const control = new Int32Array(node.memory.control);
    const logged = control[SHAPES_LENGTH];
    for (let n = 0; n < 10_000; n++) expect(node.tell({ other: n })).toBe(FULL);
    expect(control[SHAPES_LENGTH]).toBe(logged);
  });

  it('ignores the release of a frame that it does not hold', () => {
    const node = new Node(1024);
    node.tell(1);
    node.drain();
    for (const position of [-8, 3, 8, 1 << 20, 2 ** 40]) node.reader.release(position);
    expect(node.reader.counters.strays).toBe(5);
    node.reader.release(node.position(0));
    node.reader.release(node.position(0));
    expect(node.writer.freeBytes).toBe(1024);
  });

  it('drops its holds and keeps working when another thread overwrites a held frame', () => {
    const node = new Node(1024);
    for (let i = 0; i < 3; i++) node.tell(i);
    node.drain();
    new Int32Array(node.memory.data)[0] = 12345;
    for (let i = 0; i < 3; i++) node.reader.release(node.position(i));
    expect(node.reader.counters.givenUp).toBe(1);
    expect(node.tell(3)).toBe(SENT);
    node.drain();
    expect(node.sink.payloads).toEqual([0, 1, 2, 3]);
  });
});

describe('a ring that does not redeliver', () => {
  it('cannot hold frames or be recovered', () => {
    const memory = createRingMemory(1024);
    const writer = new RingWriter(memory, new AnnouncingEncoder(), { doorbell: bell });
    const reader = new RingReader(memory, new AnnouncingDecoder(), { writerDoorbell: bell });
    writer.write(1, 0, 0, 0, 0, 0, 'x', undefined);
    writer.flush();
    const sink = new RecordingSink();
    sink.verdict = () => HELD;
    expect(() => reader.drain(1, sink)).toThrow(/Cannot hold a frame/);
    expect(() => new RedeliveringReader(memory, new AnnouncingDecoder(), { writerDoorbell: bell })).toThrow(
      /redelivers: true/,
    );
  });
});
