/**
 * Corrupts frames after they are published, as a faulty thread might. Any data word may change, and in half of the
 * rings the control words too. Some rings have a few corrupted frames, and others nearly all. TROUPE_TORTURE_FRAMES
 * sets the minimum number of frames to reject or skip (default 1,000,000), and TROUPE_TORTURE_SEED sets the seed.
 */

import * as util from 'node:util';
import { Decoder, Encoder, valueInspector } from '@troupe/codec';
import { expect, it } from 'vitest';
import { type Draw, generator } from '../generator.fixture.ts';
import { type FrameSink, HELD, LEAVE, REFUSALS, SENT, TAKEN, type Verdict } from './frame.ts';
import { createRingMemory, HEAD, PUBLISHED_FRAMES, TAIL, WANTS_ROOM } from './memory.ts';
import { RingReader } from './reader.ts';
import { RedeliveringReader } from './redelivering-reader.ts';
import { LoopbackOutOfBand, sleepingBell } from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

const frameCount = Number(process.env['TROUPE_TORTURE_FRAMES'] ?? 1_000_000);
const firstSeed = Number(process.env['TROUPE_TORTURE_SEED'] ?? 1);
const FRAMES_PER_RING = 2_000;
const inspector = valueInspector(util);
const { bell } = sleepingBell();

class Victim {
  readonly draw: Draw;
  readonly redelivers: boolean;
  /** Whether control words are corrupted too, in addition to the data between head and tail. */
  readonly control: boolean;
  /** Whether nearly every frame is corrupted, rather than a few. */
  readonly isHarsh: boolean;
  readonly outOfBand = new LoopbackOutOfBand();
  readonly memory;
  readonly controlWords: Int32Array;
  readonly words: Int32Array;
  readonly bytes: Uint8Array;
  readonly writer: RingWriter;
  readonly reader: RingReader;
  readonly held: number[] = [];
  readonly sink: FrameSink;
  settled = false;
  last: unknown = undefined;
  reports = 0;

  constructor(seed: number) {
    this.draw = generator(seed);
    this.redelivers = this.draw(2) === 0;
    this.control = this.draw(2) === 0;
    this.isHarsh = this.draw(2) === 0;
    this.memory = createRingMemory(1024 << this.draw(4), { redelivers: this.redelivers });
    this.controlWords = new Int32Array(this.memory.control);
    this.words = new Int32Array(this.memory.data);
    this.bytes = new Uint8Array(this.memory.data);
    this.writer = new RingWriter(this.memory, new Encoder({ inspector }), {
      doorbell: bell,
      outOfBand: this.outOfBand,
    });
    this.reader = new (this.redelivers ? RedeliveringReader : RingReader)(this.memory, new Decoder(), {
      writerDoorbell: bell,
      outOfBand: this.outOfBand,
      typeMax: 9,
    });
    this.sink = { frame: (...fields) => this.#verdict(fields[6], fields[8]), refused: () => this.reports++ };
  }

  #verdict(payload: unknown, position: number): Verdict {
    this.last = payload;
    if (this.settled) return TAKEN;
    const choice = this.draw(8);
    if (choice === 0) return LEAVE;
    if (choice < 4 && this.redelivers) {
      this.held.push(position);
      return HELD;
    }
    return TAKEN;
  }

  write(): boolean {
    const draw = this.draw;
    const n = draw(1000);
    const payloads = [
      { type: 'inc', id: 7, n },
      { n, text: 'x'.repeat(draw(300)) },
      [n, { deep: { n } }],
      undefined,
      n,
      'x'.repeat(n * 3),
    ];
    const long = draw(3) === 0;
    const extra = draw(10) === 0 ? { trace: n } : undefined;
    return this.writer.write(1 + draw(9), n, n, n, long ? n : 0, long ? n : 0, payloads[draw(6)], extra) === SENT;
  }

  /** Corrupts data between head and tail, or a control word. */
  mutate(): void {
    const draw = this.draw;
    const tail = this.controlWords[TAIL]!;
    const span = Math.max(8, (tail - this.controlWords[HEAD]!) | 0);
    const at = (this.controlWords[HEAD]! + (draw(span) & ~7)) & (this.words.length * 4 - 1);
    const word = (at >> 2) + draw(2);
    const random = (draw(0x1_0000) << 16) | draw(0x1_0000);
    switch (draw(this.control ? 10 : 6)) {
      case 0:
        this.bytes[at + draw(8)] = draw(256);
        break;
      case 1:
        this.words[word] = random;
        break;
      case 2:
        // A valid magic byte with an arbitrary length.
        this.words[at >> 2] = (0xa7 << 24) | draw(1 << (1 + draw(24)));
        break;
      case 3:
        this.words[word] = this.words[word]! ^ (1 << draw(32));
        break;
      case 4:
        this.outOfBand.items.clear();
        break;
      case 5:
        for (let i = 0; i < 8; i++) this.bytes[(at + i) & (this.bytes.length - 1)] = draw(256);
        break;
      default:
        this.controlWords[[TAIL, HEAD, PUBLISHED_FRAMES, WANTS_ROOM][draw(4)]!] = random;
    }
  }

  drain(): void {
    for (let turn = 0; turn < 100 && (this.reader.isReady || this.reader.isBlocked); turn++) {
      this.reader.resume();
      this.reader.drain(1 + this.draw(50), this.sink);
    }
    const { reader } = this;
    while (reader instanceof RedeliveringReader && this.held.length > this.draw(20)) {
      const [position] = this.held.splice(this.draw(this.held.length), 1);
      if (this.draw(4) === 0) reader.begin(position!);
      reader.release(position!);
    }
  }
}

function torture(seed: number): Victim {
  const victim = new Victim(seed);
  const draw = victim.draw;
  let rejected = 0;
  while (victim.writer.counters.frames < FRAMES_PER_RING && rejected < 200) {
    let written = 0;
    for (let i = draw(30); i >= 0 && victim.write(); i--) written++;
    victim.writer.flush();
    const sound = [
      victim.controlWords[TAIL]!,
      victim.controlWords[HEAD]!,
      victim.controlWords[PUBLISHED_FRAMES]!,
    ] as const;
    for (let i = victim.isHarsh ? 2 * written : draw(4); i > 0; i--) victim.mutate();
    victim.drain();
    // Restore the writer's corrupted words, as its next store would. The reader's words are left to the reader.
    if (victim.controlWords[TAIL] !== sound[0]) victim.controlWords[TAIL] = sound[0];
    if (victim.controlWords[PUBLISHED_FRAMES] !== sound[2]) victim.controlWords[PUBLISHED_FRAMES] = sound[2];
    victim.drain();
    rejected = victim.writer.freeBytes > 512 ? 0 : rejected + 1;
  }
  return victim;
}

/** Makes the sink take every frame, and drains the ring. */
function settle(victim: Victim): void {
  victim.settled = true;
  for (let i = 0; i < 100; i++) {
    victim.reader.resume();
    victim.reader.drain(1000, victim.sink);
  }
  const { reader, writer } = victim;
  if (!(reader instanceof RedeliveringReader)) return;
  for (const position of victim.held) reader.release(position);
  if (reader.counters.strays === 0) return;
  // Once corruption has moved the head past a held frame, the reader's count of held frames is too high. A second
  // corrupted frame then keeps its space until later frames push it to the spill area.
  for (let i = 0; i < victim.bytes.length / 8 && writer.freeBytes < victim.bytes.length; i++) {
    writer.write(1, 0, 0, 0, 0, 0, i, undefined);
    writer.flush();
    reader.drain(1000, victim.sink);
  }
}

it(`rejects and counts ${frameCount} arbitrarily corrupted frames without throwing`, {
  timeout: 300_000,
}, () => {
  const refused = Object.fromEntries(REFUSALS.map((reason) => [reason, 0]));
  let malformed = 0;
  let offered = 0;
  let skipped = 0;
  for (let seed = firstSeed; malformed < frameCount; seed++) {
    const victim = torture(seed);
    const { counters } = victim.reader;
    const { refused: reasons } = counters;
    const where = `TROUPE_TORTURE_SEED=${seed}`;
    // Every consumed frame was offered, rejected with a reason, or counted as skipped.
    const accounted =
      counters.frames + reasons.header + reasons.payload + reasons['out-of-band'] + counters.skippedFrames;
    expect(counters.consumed, where).toBeLessThanOrEqual(accounted + reasons.length);
    expect(victim.reports, where).toBe(reasons.length + reasons.header + reasons.payload + reasons['out-of-band']);
    if (!victim.control) {
      // Every published frame was counted, and the ring is fully usable again.
      settle(victim);
      const { frames } = victim.writer.counters;
      expect(victim.reader.counters.consumed, where).toBeGreaterThanOrEqual(frames);
      // Skipping an unknown boundary counts at least one frame, so the total may be slightly high.
      expect(victim.reader.counters.consumed, where).toBeLessThanOrEqual(
        frames + victim.reader.counters.refused.length,
      );
      expect(victim.writer.freeBytes, where).toBe(victim.bytes.length);
      victim.writer.write(1, 0, 0, 0, 0, 0, 'after all', undefined);
      victim.writer.flush();
      victim.reader.drain(1, victim.sink);
      expect(victim.last, where).toBe('after all');
    }
    for (const reason of REFUSALS) refused[reason]! += reasons[reason];
    malformed += reasons.header + reasons.payload + reasons['out-of-band'] + counters.skippedFrames;
    offered += counters.frames;
    skipped += counters.skippedFrames;
  }
  // Check that every kind of corruption occurred, and that many intact frames still arrived.
  for (const reason of REFUSALS) expect(refused[reason], reason).toBeGreaterThan(frameCount / 10_000);
  expect(skipped).toBeGreaterThan(frameCount / 1000);
  expect(offered).toBeGreaterThan(frameCount / 4);
});
