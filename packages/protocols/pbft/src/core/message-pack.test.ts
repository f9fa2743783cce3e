import { expect, it } from 'vitest';
import { pack, packHead } from './message-pack.ts';

it('gives a checkpoint in pages the bytes of one that is packed whole, and so the same digest', () => {
  const [values, machine] = [[2, 70_000, 1e12, [['client', Uint8Array.of(1)]]], new Uint8Array(2 ** 16).fill(7)];
  expect(Buffer.concat([packHead(values, machine.length), machine]).equals(pack([...values, machine]))).toBe(true);
});
