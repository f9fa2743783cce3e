/**
 * Counts the identifiers in a single-threaded loop, as a reference for the index and for its speed. It reads
 * synchronously into one buffer, and reads only the start of a file that it skips.
 */

import { closeSync, openSync, readSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { HEAD_BYTES, hasGeneratedName, kindOf, toUtf8 } from './file-kind.ts';
import { countIdentifiers } from './identifiers.ts';
import { type File, walk } from './walk.ts';
import { WordCounts } from './word-counts.ts';

/** How often the loop lets signal handlers and the progress line run, in milliseconds. */
const PAUSE_INTERVAL = 50;

export interface PlainCount {
  readonly counts: WordCounts;
  /** Files found. */
  readonly found: number;
  /** Text files, which were counted. */
  readonly files: number;
  /** The number of files modified after `since`. If there are any, the counts may differ. */
  readonly changed: number;
}

/**
 * @param since When indexing started, in milliseconds since 1970.
 * @param onFile Called with the number of files found so far.
 */
export async function plainCount(
  { folder, isAll }: { readonly folder: string; readonly isAll: boolean },
  since: number,
  signal: AbortSignal,
  onFile: (files: number) => void,
): Promise<PlainCount> {
  const counts = new WordCounts();
  let found = 0;
  let files = 0;
  let changed = 0;
  const read = textReader(isAll);
  let pauseAt = 0;
  for (const file of walk(folder, { links: 0, unreadable: 0, tooLarge: 0 })) {
    found++;
    if (performance.now() >= pauseAt) {
      onFile(found);
      await setImmediate();
      signal.throwIfAborted();
      pauseAt = performance.now() + PAUSE_INTERVAL;
    }
    if (file.modified >= since) changed++;
    const text = read(file);
    if (text === undefined) continue;
    countIdentifiers(text, counts);
    files++;
  }
  return { counts, found, files, changed };
}

/**
 * Reads the files without counting. The first read of a file fetches it from the disk and updates its access time, which
 * would otherwise slow down only the count that runs first.
 */
export async function readOnce(
  { folder, isAll }: { readonly folder: string; readonly isAll: boolean },
  signal: AbortSignal,
): Promise<void> {
  const read = textReader(isAll);
  for (const file of walk(folder, { links: 0, unreadable: 0, tooLarge: 0 })) {
    read(file);
    await setImmediate();
    signal.throwIfAborted();
  }
}

/** Returns a function that reads the text of a file, or returns undefined if the file is skipped or unreadable. */
function textReader(isAll: boolean): (file: File) => Buffer | undefined {
  let buffer = Buffer.allocUnsafe(HEAD_BYTES);
  // It reads at most the listed size. Files in `/proc` report size 0, and some never end.
  return ({ path, size }) => {
    if (!isAll && hasGeneratedName(path)) return undefined;
    let descriptor: number | undefined;
    try {
      descriptor = openSync(path, 'r');
      const head = readSync(descriptor, buffer, 0, Math.min(size, HEAD_BYTES), 0);
      const kind = kindOf(path, buffer.subarray(0, head), isAll);
      if (kind === 'binary' || kind === 'generated') return undefined;
      if (size > buffer.length) buffer = Buffer.concat([buffer.subarray(0, head)], size);
      const rest = size > head ? readSync(descriptor, buffer, head, size - head, head) : 0;
      return toUtf8(buffer.subarray(0, head + rest), kind);
    } catch {
      return undefined;
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  };
}

/** Returns up to `most` words whose counts differ. */
export function differences(
  index: ReadonlyMap<string, number>,
  plain: ReadonlyMap<string, number>,
  most: number,
): { readonly word: string; readonly index: number; readonly plain: number }[] {
  const wrong = index.keys().filter((word) => index.get(word) !== plain.get(word));
  const missing = plain.keys().filter((word) => !index.has(word));
  return [...wrong, ...missing]
    .slice(0, most)
    .map((word) => ({ word, index: index.get(word) ?? 0, plain: plain.get(word) ?? 0 }));
}
