import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '../directories.ts';

/** A file to which actors on any thread append lines, and which can still be read after the system has stopped. */
export function linesFile(): { readonly file: string; lines(): string[] } {
  const directory = testDirectory();
  const file = join(directory, 'lines');
  writeFileSync(file, '');
  return { file, lines: () => readFileSync(file, 'utf8').split('\n').slice(0, -1) };
}
