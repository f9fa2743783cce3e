import { mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { assertWritable } from './output-file.ts';

test('a link may name a file that is yet to be written', () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-output-'));
  const link = join(root, 'latest.html');
  symlinkSync('today.html', link);
  assertWritable('sim', '--html', link);
  expect(readdirSync(root)).toEqual(['latest.html']);
  rmSync(root, { recursive: true });
});
