import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** A file to which actors on any thread append lines, and which can still be read after the system has stopped. */
export function linesFile(): { readonly file: string; lines(): string[] } {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-lines-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'lines');
  writeFileSync(file, '');
  return { file, lines: () => readFileSync(file, 'utf8').split('\n').slice(0, -1) };
}
