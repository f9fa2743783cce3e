import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

it('sends and restores binary values when ArrayBuffer is that of another realm', { timeout: 120_000 }, async () => {
  const program = fileURLToPath(new URL('./programs/other-realm.ts', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program]);
  const expected = [
    'Float32Array 8 0000803f00000040',
    'BigInt64Array 16 0300000000000000',
    'Uint32Array 400000 0400000004000000',
    'ArrayBuffer 400000 0500000005000000',
    'DataView 2 0600',
    'Float64Array 8 0000000000001c40',
    'ArrayBuffer 2 0800',
  ];
  expect(JSON.parse(stdout)).toEqual(Array(4).fill(expected));
});
