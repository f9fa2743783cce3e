import { readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { assertWritable } from './output-file.ts';

test('accepts a symbolic link to a file that does not exist yet', () => {
  const root = testDirectory();
  const link = join(root, 'latest.html');
  symlinkSync('today.html', link);
  assertWritable('sim', '--html', link);
  expect(readdirSync(root)).toEqual(['latest.html']);
});
