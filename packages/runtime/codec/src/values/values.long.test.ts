import { dubious, sendable } from '@troupe/test/arbitrary-value';
import { difference } from '@troupe/test/difference';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Copier } from '../copy/copier.ts';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';

const RUNS = process.env['TROUPE_LONG'] === 'short' ? 600 : 3000;

/** Creates a stream over shared memory, like a ring buffer's. */
function stream() {
  const memory = new Uint8Array(new SharedArrayBuffer(1 << 20));
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  return (value: unknown): unknown => {
    const end = encoder.encodeInto(value, memory, 3, memory.length);
    const arrived = decoder.decode(memory, 3, end);
    memory.fill(0xc1, 0, end);
    return arrived;
  };
}

const refusal = (attempt: () => unknown): unknown => {
  try {
    attempt();
    return 'accepted';
  } catch (error) {
    return (error as { code: unknown }).code === 'TROUPE_VALUE_REFUSED' ? (error as Error).message : error;
  }
};

describe('a value', () => {
  test('round-trips through an encoder and a decoder', async () => {
    const send = stream();
    await fc.assert(
      fc.property(sendable, (value) => {
        expect(difference(send(value), value)).toBeUndefined();
        // The second send announces its shapes, and the third refers to them by id.
        expect(difference(send(value), value)).toBeUndefined();
        expect(difference(send(value), value)).toBeUndefined();
      }),
      { numRuns: RUNS },
    );
  });

  test('is copied faithfully by a copier', async () => {
    const copier = new Copier({ inspector });
    await fc.assert(
      fc.property(sendable, (value) => {
        expect(difference(copier.copy(value), value)).toBeUndefined();
      }),
      { numRuns: RUNS },
    );
  });

  test('round-trips when generated code handles its shapes', { tags: 'full' }, async () => {
    const send = stream();
    const copier = new Copier({ inspector });
    await fc.assert(
      fc.property(sendable, (value) => {
        for (let time = 0; time < 40; time++) {
          send(value);
          copier.copy(value);
        }
        expect(difference(send(value), value)).toBeUndefined();
        expect(difference(copier.copy(value), value)).toBeUndefined();
      }),
      { numRuns: 200 },
    );
  });

  test('gets the same error message from the encoder and the copier', async () => {
    const encoder = new Encoder({ inspector });
    const copier = new Copier({ inspector });
    let refused = 0;
    await fc.assert(
      fc.property(dubious, (value) => {
        const encoded = refusal(() => encoder.encode(value));
        expect(refusal(() => copier.copy(value))).toBe(encoded);
        if (encoded !== 'accepted') refused++;
      }),
      { numRuns: RUNS },
    );
    expect(refused).toBeGreaterThan(RUNS / 20);
  });
});
