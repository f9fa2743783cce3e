/**
 * Divides files into pieces of similar size, which bounds memory and balances the work. Small files are combined and
 * large files are split. A reader moves each cut forward to the next separator, so that no identifier is split.
 */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { type Encoding, HEAD_BYTES, hasGeneratedName, kindOf, toUtf8 } from './file-kind.ts';
import { countIdentifiers, isSeparator } from './identifiers.ts';
import type { File } from './walk.ts';
import { type PackedCounts, WordCounts } from './word-counts.ts';

/** The byte range of a file from `from` up to, but excluding, `to`. */
export interface Slice {
  readonly file: File;
  readonly from: number;
  readonly to: number;
}

export interface Piece {
  readonly slices: readonly Slice[];
}

/** Why a file was skipped. */
export type Skip = 'binary' | 'generated' | 'unreadable' | 'changed';

export interface Counted {
  readonly counts: PackedCounts;
  /** The number of files that start in this piece. */
  readonly files: number;
  /** One entry for each skipped file that starts in this piece. */
  readonly skipped: readonly Skip[];
}

/** A larger piece repeats more of its identifiers, so merging its counts costs less in proportion. */
const PIECE_BYTES = 2 ** 23;
/** A larger file is classified by its first bytes, so that no reader loads a file that it then skips. */
const LARGE_BYTES = 2 ** 17;
/** The maximum slices per piece. Empty files would otherwise never fill one. */
const SLICES_MAX = 1_024;
/** The number of bytes read at a time in the search for a separator. */
const SEARCH_BYTES = 512;

export function* cut(files: Iterable<File>, isAll: boolean, bytes: number = PIECE_BYTES): Generator<Piece> {
  let slices: Slice[] = [];
  let free = bytes;
  for (const file of files) {
    // A large file that will be skipped is no work. Its empty slice lets a reader report it.
    const isLarge = file.size > Math.min(bytes, LARGE_BYTES);
    const isSkipped = isLarge && readSlice({ file, from: 0, to: 0 }, isAll, () => {}) !== undefined;
    const size = isSkipped ? 0 : file.size;
    let from = 0;
    do {
      const to = Math.min(size, from + free);
      slices.push({ file, from, to });
      free -= to - from;
      from = to;
      if (free > 0 && slices.length < SLICES_MAX) continue;
      yield { slices };
      slices = [];
      free = bytes;
    } while (from < size);
  }
  if (slices.length > 0) yield { slices };
}

/** A thread reuses one table, because large allocations cause full garbage collections. */
const counts = new WordCounts();

/**
 * Counts the identifiers of a piece. Reads synchronously, which is faster and blocks only a worker thread. The result
 * must be sent or merged before the next call.
 */
export function countPiece({ slices }: Piece, isAll: boolean): Counted {
  counts.clear();
  const skipped: Skip[] = [];
  for (const slice of slices) {
    const skip = readSlice(slice, isAll, (text) => countIdentifiers(text, counts));
    if (skip !== undefined && slice.from === 0) skipped.push(skip);
  }
  return { counts: counts.pack(), files: slices.filter(({ from }) => from === 0).length, skipped };
}

/** Passes the text of a slice to `use`, or returns why its file is skipped. */
function readSlice({ file, from, to }: Slice, isAll: boolean, use: (text: Buffer) => void): Skip | undefined {
  if (!isAll && hasGeneratedName(file.path)) return 'generated';
  let descriptor: number | undefined;
  try {
    descriptor = openSync(file.path, 'r');
    const { size, mtimeMs } = fstatSync(descriptor);
    if (size !== file.size || mtimeMs !== file.modified) return 'changed';
    const isWhole = from === 0 && to === size;
    const head = readBytes(descriptor, 0, isWhole ? size : Math.min(size, HEAD_BYTES));
    const kind = kindOf(file.path, head, isAll);
    if (kind === 'binary' || kind === 'generated') return kind;
    const start = from === 0 ? 0 : nextSeparator(descriptor, kind, from, to);
    if (isWhole) use(toUtf8(head, kind));
    else if (start < to) use(toUtf8(readBytes(descriptor, start, nextSeparator(descriptor, kind, to, size)), kind));
    return undefined;
  } catch {
    return 'unreadable';
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** Returns the offset of the first separator at or after `from`, or `end` if none starts before it. */
function nextSeparator(descriptor: number, encoding: Encoding, from: number, end: number): number {
  const width = encoding === 'utf8' ? 1 : 2;
  for (let offset = from + (from % width); offset < end; offset += SEARCH_BYTES) {
    const bytes = readBytes(descriptor, offset, offset + SEARCH_BYTES);
    for (let at = 0; at + width <= bytes.length && offset + at < end; at += width) {
      const code = encoding === 'utf16be' ? bytes.readUInt16BE(at) : bytes.readUIntLE(at, width);
      if (isSeparator(code)) return offset + at;
    }
  }
  return end;
}

let scratch = Buffer.alloc(0);

/** The result is valid until the next call. */
function readBytes(descriptor: number, from: number, to: number): Buffer {
  if (scratch.length < to - from) scratch = Buffer.allocUnsafe(2 * (to - from));
  let filled = 0;
  while (filled < to - from) {
    const read = readSync(descriptor, scratch, filled, to - from - filled, from + filled);
    if (read === 0) break;
    filled += read;
  }
  return scratch.subarray(0, filled);
}
