/**
 * Divides files into pieces of similar size, which bounds memory and balances the work. Small files are combined and
 * large files are split.
 *
 * An identifier belongs to the piece in which it starts. Each slice is therefore read with one byte before it, and
 * enough bytes after it for the longest identifier.
 */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { BINARY_PREFIX, IDENTIFIER_MAX, IDENTIFIERS, isBinary } from './identifiers.ts';
import type { File } from './walk.ts';

/** The byte range of a file from `from` up to, but excluding, `to`. */
export interface Slice {
  readonly file: File;
  readonly from: number;
  readonly to: number;
}

export interface Piece {
  readonly id: number;
  readonly slices: readonly Slice[];
}

/** Why a file was skipped. */
export type Skip = 'binary' | 'unreadable' | 'changed';

export interface Counted {
  readonly counts: Map<string, number>;
  /** One entry for each skipped file that starts in this piece. */
  readonly skipped: readonly Skip[];
}

export const PIECE_BYTES = 2 ** 17;
/** The maximum slices per piece. Empty files would otherwise never fill one. */
const SLICES_MAX = 256;

/** Yields pieces with consecutive ids starting at 0. */
export async function* cut(files: AsyncIterable<File>, bytes: number = PIECE_BYTES): AsyncGenerator<Piece> {
  let id = 0;
  let slices: Slice[] = [];
  let room = bytes;
  for await (const file of files) {
    let from = 0;
    do {
      const to = Math.min(file.size, from + room);
      slices.push({ file, from, to });
      room -= to - from;
      from = to;
      if (room > 0 && slices.length < SLICES_MAX) continue;
      yield { id: id++, slices };
      slices = [];
      room = bytes;
    } while (from < file.size);
  }
  if (slices.length > 0) yield { id, slices };
}

/**
 * Counts the identifiers that start in a piece. Reads synchronously, which is much faster for small files and blocks
 * only a worker thread.
 */
export function countPiece({ slices }: Piece): Counted {
  const counts = new Map<string, number>();
  const skipped: Skip[] = [];
  for (const slice of slices) {
    const skip = countSlice(slice, counts);
    if (skip !== undefined && slice.from === 0) skipped.push(skip);
  }
  return { counts, skipped };
}

function countSlice({ file, from, to }: Slice, counts: Map<string, number>): Skip | undefined {
  let descriptor: number;
  try {
    descriptor = openSync(file.path, 'r');
  } catch {
    return 'unreadable';
  }
  try {
    const { size, mtimeMs } = fstatSync(descriptor);
    if (size !== file.size || mtimeMs !== file.modified) return 'changed';
    if (from > 0 && isBinary(readBytes(descriptor, 0, BINARY_PREFIX))) return 'binary';
    const lead = from > 0 ? 1 : 0;
    const bytes = readBytes(descriptor, from - lead, Math.min(size, to + Math.max(IDENTIFIER_MAX, BINARY_PREFIX)));
    if (from === 0 && isBinary(bytes)) return 'binary';
    countFrom(bytes.toString('latin1', 0, lead + to - from + IDENTIFIER_MAX), lead, lead + to - from, counts);
    return undefined;
  } catch {
    return 'unreadable';
  } finally {
    closeSync(descriptor);
  }
}

function countFrom(text: string, begin: number, end: number, counts: Map<string, number>): void {
  for (const match of text.matchAll(IDENTIFIERS)) {
    if (match.index < begin) continue;
    if (match.index >= end) break;
    counts.set(match[0], (counts.get(match[0]) ?? 0) + 1);
  }
}

function readBytes(descriptor: number, from: number, to: number): Buffer {
  const buffer = Buffer.allocUnsafe(to - from);
  let filled = 0;
  while (filled < buffer.length) {
    const read = readSync(descriptor, buffer, filled, buffer.length - filled, from + filled);
    if (read === 0) break;
    filled += read;
  }
  return buffer.subarray(0, filled);
}
