import { expect, it } from 'vitest';
import { fold, initialStore } from './callee.ts';
import { checksumOfResults } from './checksums.ts';
import { FORMAT } from './handlers.ts';

/** Replays one write whose record has the checksum of `acknowledged`. */
function differenceOf(result: unknown, acknowledged: unknown): unknown {
  const base = initialStore({ self: 'a', nodes: ['a'] } as never, {});
  const calls = [{ sequence: 0, handler: 'write', payload: null }];
  const writes = [
    { from: 'a', incarnation: 1, oldest: 0, calls, results: checksumOfResults([{ value: acknowledged }]) },
  ];
  const record = { format: FORMAT, index: 0, incarnation: 1, base, writes };
  return fold({ write: () => result }, undefined, record as never).difference;
}

it('replays a write whose result release 0.7 acknowledged as a plain copy', () => {
  const bytes = Buffer.from([1, 2]);
  expect(differenceOf('order 17'.match(/\d+/), ['17'])).toBeUndefined();
  expect(differenceOf([bytes, bytes.subarray(1)], [Uint8Array.of(1, 2), Uint8Array.of(2)])).toBeUndefined();
  expect(differenceOf('order 18'.match(/\d+/), ['17'])).toEqual({ index: 0 });
});
