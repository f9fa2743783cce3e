import { hash } from 'node:crypto';
import { dubious, sendable } from '@troupe/test/arbitrary-value';
import { difference } from '@troupe/test/difference';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Decoder } from '../decode/decoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { Encoder } from './encoder.ts';

const joined = (parts: Iterable<Uint8Array>): Buffer => Buffer.concat([...parts]);
const codeOf = (attempt: () => unknown): unknown => {
  try {
    attempt();
    return undefined;
  } catch (error) {
    return (error as { code: unknown }).code;
  }
};

test('a value round-trips with any part size, interleaved with ordinary frames', async () => {
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  await fc.assert(
    fc.property(sendable, fc.nat(200), (value, partBytes) => {
      for (let time = 0; time < 2; time++) {
        const frame = joined(encoder.encodeInParts(value, partBytes));
        expect(difference(decoder.decode(frame, 0, frame.length), value)).toBeUndefined();
        const whole = encoder.encode(value);
        expect(difference(decoder.decode(whole, 0, whole.length), value)).toBeUndefined();
      }
    }),
    { numRuns: repetitions(500) },
  );
});

function decodedInParts(frame: Uint8Array, partBytes: number): { value: unknown; steps: number } {
  const work = new Decoder().decodeInParts(frame, partBytes);
  for (let steps = 1; ; steps++) {
    const { done, value } = work.next();
    if (done) return { value, steps };
  }
}

test('decodeInParts returns the encoded value, and rejects a truncated frame', async () => {
  await fc.assert(
    fc.property(sendable, fc.nat(200), (value, partBytes) => {
      const frame = joined(new Encoder({ inspector }).encodeInParts(value, partBytes));
      expect(difference(decodedInParts(frame, partBytes).value, value)).toBeUndefined();
      expect(codeOf(() => decodedInParts(frame.subarray(0, -1), partBytes))).toBe('TROUPE_FRAME_MALFORMED');
    }),
    { numRuns: repetitions(500) },
  );
});

test('decodeInParts pauses within every kind of long container', () => {
  const rows = Array.from({ length: 1_000 }, (_, id) => [`key ${id}`, { id }] as const);
  const record = Object.fromEntries(rows);
  for (const long of [rows, new Map(rows), new Set(rows), record, Object.assign(Object.create(null), record)]) {
    const state = { nested: [long], again: long };
    const frame = joined(new Encoder({ inspector }).encodeInParts(state, 500));
    const { value, steps } = decodedInParts(frame, 500);
    expect(difference(value, state)).toBeUndefined();
    expect(steps).toBeGreaterThan(frame.length / 1_000);
  }
});

test('encodeInParts rejects the same values as encode, and leaves the stream intact', async () => {
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  await fc.assert(
    fc.property(dubious, fc.nat(200), (value, partBytes) => {
      const whole = codeOf(() => new Encoder({ inspector }).encode(value));
      const inParts = codeOf(() => {
        const frame = joined(encoder.encodeInParts(value, partBytes));
        decoder.decode(frame, 0, frame.length);
      });
      expect(inParts).toBe(whole);
      const next = joined(encoder.encodeInParts({ next: [1] }, partBytes));
      expect(decoder.decode(next, 0, next.length)).toEqual({ next: [1] });
    }),
    { numRuns: repetitions(1_000) },
  );
});

test('parts have about the requested size, and an abandoned frame leaves the stream intact', () => {
  const encoder = new Encoder({ inspector });
  const value = {
    byId: new Map(Array.from({ length: 5_000 }, (_, id) => [id, { id, name: `name ${id}` }])),
    list: Array.from({ length: 50_000 }, (_, index) => index % 40),
    text: 'x'.repeat(5_000),
  };
  const lengths = [...encoder.encodeInParts(value, 1_000)].map(({ length }) => length);
  expect(lengths.filter((length) => length > 1_000)).toEqual([5_003]);
  expect(lengths.length).toBeLessThan(300);
  for (const _ of encoder.encodeInParts({ shape: 1, of: [value] }, 1_000)) break;
  const decoder = new Decoder();
  encoder.reset();
  const frame = encoder.encode({ shape: 1, of: 2 });
  expect(decoder.decode(frame, 0, frame.length)).toEqual({ shape: 1, of: 2 });
});

test('an object that occurs in several parts keeps its identity', () => {
  const shared = { deep: [1] };
  const value = { first: new Map([['a', shared]]), filler: 'x'.repeat(500), second: [shared, new Set([shared.deep])] };
  const frame = joined(new Encoder({ inspector }).encodeInParts(value, 64));
  const arrived = new Decoder().decode(frame, 0, frame.length) as typeof value;
  expect(arrived.second[0]).toBe(arrived.first.get('a'));
  expect([...(arrived.second[1] as Set<unknown>)][0]).toBe(arrived.first.get('a')?.deep);
});

test('the encoder rejects other values between two parts', () => {
  const encoder = new Encoder({ inspector });
  const parts = encoder.encodeInParts('x'.repeat(100), 10);
  parts.next();
  expect(() => encoder.encode(1)).toThrow(expect.objectContaining({ code: 'TROUPE_CODEC_REENTERED' }));
  parts.return();
  expect(encoder.encode(1)).toEqual(new Uint8Array([1]));
});

test('an open-ended extension that is not a valid collection is malformed', () => {
  for (let type = 0; type < 256; type++) {
    const frame = new Uint8Array([0xc9, 0xff, 0xff, 0xff, 0xff, type, 0, 0, 0]);
    const decode = (): unknown => new Decoder().decode(frame, 0, frame.length);
    expect(() => decode()).toThrow(expect.objectContaining({ code: 'TROUPE_FRAME_MALFORMED' }));
  }
});

test('a state with more shapes than the trie holds has the same bytes as in release 0.6.0', () => {
  const unique = Array.from({ length: 9_000 }, (_, index) => ({ [`key ${index}`]: index }));
  const state = [new Set([{ twice: 1 }]), ...unique, new Set([{ twice: 2 }])];
  const frame = joined(new Encoder({ inspector }).encodeInParts(state, 1 << 16));
  expect(hash('sha256', frame).slice(0, 16)).toBe('75aa74d267854d3a');
});
