/** Round-trip tests for the fast paths of the writer and reader, which only the real codec uses. */

import { nodeInspector } from '@troupe/actors/internal';
import { Decoder, Encoder } from '@troupe/codec';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LEAVE, SENT, TAKEN } from './frame.ts';
import { createRingMemory, TAIL } from './memory.ts';
import { RingReader } from './reader.ts';
import { RecordingSink, type SeenFrame, sleepingBell } from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

type Frame = Omit<SeenFrame, 'position'>;

function ring(bytes: number) {
  const memory = createRingMemory(bytes);
  const { bell } = sleepingBell();
  const writer = new RingWriter(memory, new Encoder({ inspector: nodeInspector() }), { doorbell: bell });
  const reader = new RingReader(memory, new Decoder(), { writerDoorbell: bell, typeMax: 5 });
  const put = ({ type, kind, target, sender, correlation, deadline, payload, extra }: Frame): boolean =>
    writer.write(type, kind, target, sender, correlation, deadline, payload, extra) === SENT;
  return { memory, writer, reader, put, sink: new RecordingSink() };
}

const frameOf = (n: number): Frame => ({
  type: 1 + (n % 5),
  kind: n & 0xffff,
  target: 0xffff_ffff - n,
  sender: n,
  correlation: n % 3 === 0 ? n : 0,
  deadline: n % 7 === 0 ? n / 2 : 0,
  payload: n % 11 === 0 ? n : n % 101 === 0 ? undefined : { n, text: 'x'.repeat(n % 97 === 0 ? 700 : n % 20) },
  extra: n % 13 === 0 ? [n] : undefined,
});

test('unread bytes are never overwritten, however far the reader lags and whichever frames it leaves', async () => {
  const turns = fc.array(fc.tuple(fc.nat(400), fc.nat(400)), { minLength: 100, maxLength: 100 });
  await fc.assert(
    fc.property(fc.constantFrom(8_192, 16_384), turns, (bytes, turns) => {
      const { writer, reader, put, sink } = ring(bytes);
      let [written, offers] = [0, 0];
      sink.verdict = () => (++offers % 53 < 2 ? LEAVE : TAKEN);
      const read = (count: number): void => {
        writer.flush();
        reader.resume();
        reader.drain(count, sink);
      };
      for (const [writes, reads] of turns) {
        for (let left = writes; left > 0 && put(frameOf(written)); left--) written++;
        for (let left = reads; left > 0; left -= 40) read(Math.min(left, 40));
      }
      while (reader.isReady || reader.isBlocked || writer.pending > 0) read(100);
      expect([sink.refusals, sink.seen.length]).toEqual([[], written]);
      const seen = JSON.stringify(sink.seen.map(({ position: _, ...frame }) => frame));
      expect(seen === JSON.stringify(Array.from({ length: written }, (_, n) => frameOf(n)))).toBe(true);
    }),
    { numRuns: 20 },
  );
});

// Parsing stops at an unknown type, so the correlation id is not read.
test.each([
  ['a torn payload', 32, 0xc1, 'payload', 4, 33],
  ['an unknown type', 4, 6, 'header', 6, 0],
  ['a payload beyond its end', 28, 0xff, 'header', 4, 33],
] as const)(
  'a frame with %s is reported with its fields, and the next frame is read',
  (_, at, byte, reason, type, correlation) => {
    const { memory, writer, reader, put, sink } = ring(8_192);
    const refused: unknown[][] = [];
    sink.refused = (...fields) => void refused.push(fields);
    const start = new Int32Array(memory.control)[TAIL]!;
    put(frameOf(33));
    put(frameOf(44));
    new Uint8Array(memory.data)[start + at] = byte;
    writer.flush();
    reader.drain(10, sink);
    const error = reason === 'payload' ? expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' }) : undefined;
    expect(refused).toEqual([[reason, type, 33, 0xffff_ffff - 33, 33, correlation, error]]);
    expect(sink.payloads).toEqual([44]);
  },
);

test('the fast path does not accept a frame above the size limit', () => {
  const { writer, reader, put, sink } = ring(8_192);
  const saying = (text: string): Frame => ({ ...frameOf(1), payload: { text } });
  for (let sent = 0; sent < 5_000; sent++) {
    put(saying('short'));
    writer.flush();
    reader.drain(1, sink);
  }
  // Try twice, so that one attempt meets the end of the ring.
  for (let tries = 0; tries < 2; tries++)
    expect(() => put(saying('x'.repeat(1_100)))).toThrow(expect.objectContaining({ code: 'TROUPE_FRAME_TOO_LARGE' }));
});
