/** Counts the identifiers in a single-threaded loop, as a reference for the index. */

import { open } from 'node:fs/promises';
import { decode, kindOf } from './file-kind.ts';
import { countIdentifiers } from './identifiers.ts';
import { walk } from './walk.ts';

export interface PlainCount {
  readonly counts: Map<string, number>;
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
  const counts = new Map<string, number>();
  let found = 0;
  let files = 0;
  let changed = 0;
  for (const { path, size, modified } of walk(folder, { links: 0, unreadable: 0, tooLarge: 0 })) {
    signal.throwIfAborted();
    onFile(++found);
    if (modified >= since) changed++;
    const bytes = await read(path, size).catch(() => undefined);
    if (bytes === undefined) continue;
    const kind = kindOf(path, bytes, isAll);
    if (kind === 'binary' || kind === 'generated') continue;
    // Copy each new word. A match is a slice of the file's text, and as a key it would keep all that text in memory.
    countIdentifiers(decode(bytes, kind), counts, (word) => Buffer.from(word).toString());
    files++;
  }
  return { counts, found, files, changed };
}

/** Reads at most the listed size. Files in `/proc` report size 0, and some never end. */
async function read(path: string, size: number): Promise<Buffer> {
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(size), 0, size, 0);
  return buffer.subarray(0, bytesRead);
}

/** Returns up to `most` words whose counts differ. */
export function differences(
  index: ReadonlyMap<string, number>,
  plain: ReadonlyMap<string, number>,
  most: number,
): { readonly word: string; readonly index: number; readonly plain: number }[] {
  const found: { word: string; index: number; plain: number }[] = [];
  for (const word of new Set([...index.keys(), ...plain.keys()])) {
    if (found.length === most) break;
    const counted = { word, index: index.get(word) ?? 0, plain: plain.get(word) ?? 0 };
    if (counted.index !== counted.plain) found.push(counted);
  }
  return found;
}
