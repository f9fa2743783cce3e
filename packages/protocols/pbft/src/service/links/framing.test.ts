import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { encodeFrames, FrameParser, HEADER_BYTES, type LinkFrame } from './framing.ts';

const LIMITS: Record<number, number> = { 1: 40, 2: 40, 3: 0 };
const frames = fc.array(
  fc.record({
    kind: fc.constantFrom(1, 2),
    id: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
    body: fc.uint8Array({ maxLength: 40, size: 'max' }).map((bytes) => Buffer.from(bytes)),
  }),
  { minLength: 1 },
);
/** The size of each chunk, and how many frames are taken before the next one arrives. */
const chunkings = fc.array(fc.tuple(fc.nat(60), fc.nat(3)));

function parse(bytes: Buffer, chunking: [size: number, taken: number][]) {
  const parser = new FrameParser(LIMITS);
  const parsed: LinkFrame[] = [];
  let at = 0;
  try {
    for (const [size, taken] of [...chunking, [bytes.length, Infinity] as const]) {
      parser.push(bytes.subarray(at, (at += size)));
      for (let left = taken; left > 0; left--) {
        const frame = parser.next();
        if (frame === undefined) break;
        parsed.push(frame);
      }
    }
    return { parsed };
  } catch (error) {
    return { parsed, error: (error as Error).message };
  }
}

it('returns the frames that were written, however the stream is split', async () => {
  await fc.assert(
    fc.property(frames, chunkings, (written, chunking) => {
      expect(parse(encodeFrames(written), chunking)).toEqual({ parsed: written });
    }),
  );
});

it('returns only a prefix of a damaged stream, within the limits and independently of the split', async () => {
  const damages = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
  await fc.assert(
    fc.property(frames, damages, fc.nat(20), chunkings, (written, damage, cut, chunking) => {
      const whole = encodeFrames(written);
      for (const [at, value] of damage) whole[at % whole.length] = value;
      const bytes = whole.subarray(0, Math.max(0, whole.length - cut));
      const outcome = parse(bytes, chunking);
      expect(outcome).toEqual(parse(bytes, []));
      const consumed = encodeFrames(outcome.parsed);
      expect(consumed).toEqual(bytes.subarray(0, consumed.length));
      for (const { kind, body } of outcome.parsed) expect(body.length).toBeLessThanOrEqual(LIMITS[kind] as number);
      if (outcome.error !== undefined) expect(outcome.error).toMatch(/not allowed|exceeds the limit/);
    }),
  );
});

it('rejects a frame that is too long from its header alone', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 41, max: 2 ** 32 - 1 }), chunkings, (length, chunking) => {
      const header = Buffer.alloc(HEADER_BYTES, 1);
      header.writeUInt32BE(length);
      expect(parse(header, chunking).error).toContain(`${length} bytes exceeds`);
    }),
  );
});
