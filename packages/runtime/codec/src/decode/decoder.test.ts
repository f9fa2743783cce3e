import { Random } from '@troupe/protocol/testing';
import { sendable } from '@troupe/test/arbitrary-value';
import { difference } from '@troupe/test/difference';
import * as fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';
import { Decoder } from './decoder.ts';

const decode = (decoder: Decoder, frame: Uint8Array): unknown => decoder.decode(frame, 0, frame.length);

/** Encodes `value` often enough for a decoder to build a function for each of its shapes. */
function repeated(value: unknown): Uint8Array[] {
  const encoder = new Encoder({ inspector });
  return Array.from({ length: 12 }, () => encoder.encode(value));
}

describe('a decoder of untrusted input', () => {
  afterEach(() => vi.unstubAllGlobals());

  test('generates no code, whereas the default decoder does', () => {
    const frames = repeated({ onlyInThisTest: 1, nested: { '"; throw 1; "': 2 } });
    const compile = vi.fn(Function);
    vi.stubGlobal('Function', compile);
    const untrusted = new Decoder({ untrusted: true });
    for (const frame of frames) decode(untrusted, frame);
    expect(compile).not.toHaveBeenCalled();
    const trusting = new Decoder();
    for (const frame of frames) decode(trusting, frame);
    expect(compile).toHaveBeenCalledTimes(2);
  });

  test('decodes values faithfully', async () => {
    const special = [JSON.parse('{"__proto__":{"admin":true},"toString":1}'), { b: 1, 2: 2, 900: 3 }, { 1: 1, a: 2 }];
    for (const value of [...special, ...(await fc.sample(sendable, { numRuns: 150, seed: 7 }))]) {
      const decoder = new Decoder({ untrusted: true });
      for (const frame of repeated(value)) expect(difference(decode(decoder, frame), value)).toBeUndefined();
    }
  });

  test('throws only TROUPE_FRAME_MALFORMED for corrupt frames', async () => {
    const random = new Random(4);
    const codes = new Set<unknown>();
    for (const value of await fc.sample(sendable, { numRuns: 100, seed: 8 })) {
      const decoder = new Decoder({ untrusted: true });
      const frames = repeated({ value });
      for (const frame of frames) decode(decoder, frame);
      for (const frame of frames) {
        frame[random.below(frame.length)] = random.below(256);
        try {
          decode(decoder, frame);
        } catch (error) {
          codes.add((error as { code?: unknown }).code);
        }
      }
    }
    expect([...codes]).toEqual(['TROUPE_FRAME_MALFORMED']);
  });

  test.each([
    ['objects', () => ({})],
    ['arrays', () => []],
    ['sets', () => new Set()],
    ['dates', () => new Date(0)],
    ['array buffers', () => new ArrayBuffer(0)],
    ['buffers', () => Buffer.alloc(0)],
  ])('limits the number of %s in each frame', (_name, create: () => object) => {
    const encoder = new Encoder({ inspector });
    const decoder = new Decoder({ untrusted: true, maxObjects: 10 });
    const send = (length: number): unknown => decode(decoder, encoder.encode(Array.from({ length }, create)));
    expect(send(9)).toHaveLength(9);
    expect(() => send(10)).toThrow('more than 10 objects');
    expect(send(9)).toHaveLength(9);
  });

  test('accepts at most a million objects by default', () => {
    const frame = new Uint8Array(5 + 1_000_000).fill(0x90);
    frame.set([0xdd, 0x00, 0x0f, 0x42, 0x40]);
    expect(() => decode(new Decoder({ untrusted: true }), frame)).toThrow('more than 1000000 objects');
  });
});
