import { mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { assertWritable } from './output-file.ts';

test('accepts a symbolic link to a file that does not exist yet', () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-output-'));
  const link = join(root, 'latest.html');
  symlinkSync('today.html', link);
  assertWritable('sim', '--html', link);
  expect(readdirSync(root)).toEqual(['latest.html']);
  rmSync(root, { recursive: true });
});
