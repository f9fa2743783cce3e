/**
 * Indexes a folder with one reader on each worker node, and merges their answers as they arrive. One node is killed
 * halfway. An ask either resolves once or rejects, so repeating the rejected asks counts every piece exactly once.
 */

import { isTroupeError, type RefOf, type System } from 'troupe';
import { type Counted, cut, type Piece, type Skip } from './piece.ts';
import { Reader } from './reader.ts';
import { type Passed, walk } from './walk.ts';
import { WordCounts } from './word-counts.ts';

export interface IndexingOptions {
  readonly folder: string;
  /** Whether generated files are counted too. */
  readonly isAll: boolean;
  /** The size of a piece. Tests make it small. */
  readonly pieceBytes?: number;
  /** The node to kill halfway. */
  readonly kill: string | undefined;
  readonly signal: AbortSignal;
  readonly onProgress: (index: Index) => void;
}

export class Index {
  readonly counts: WordCounts = new WordCounts();
  readonly passed: Passed = { links: 0, unreadable: 0, tooLarge: 0 };
  readonly skipped: Record<Skip, number> = { binary: 0, generated: 0, unreadable: 0, changed: 0 };
  readonly pieces = { listed: 0, merged: 0, retried: 0 };
  /** Files found. */
  files = 0;
  isListed = false;
  /** When the readers had loaded their code, as `performance.now()`. */
  startedAt = 0;

  merge({ counts, files, skipped }: Counted): void {
    this.counts.merge(counts);
    this.files += files;
    for (const reason of skipped) this.skipped[reason]++;
    this.pieces.merged++;
  }
}

/** The asks in flight to each reader, so that it never waits for its next piece. */
const ASKS_PER_READER = 2;
/** How long a reader may take for a piece, in milliseconds. A piece without separators can be a whole large file. */
export const PIECE_TIMEOUT = 60_000;
/** A piece that ends its node every time must not be retried for ever. */
const ATTEMPTS_MAX = 3;
/** The folder is listed this many times as fast as it is read, so its size is known before half of it is read. */
const LISTING_PACE = 2;

/** @throws (rejects) if the signal aborts, a piece cannot be counted, or a node does not come back. */
export async function buildIndex(system: System, options: IndexingOptions): Promise<Index> {
  const { isAll, kill, signal, onProgress } = options;
  const index = new Index();
  const pieces = listPieces(options, index);
  let killing: Promise<unknown> | undefined;

  async function count(reader: RefOf<typeof Reader>, piece: Piece, attempt = 1): Promise<Counted> {
    try {
      return await reader.ask.count(piece, { timeout: PIECE_TIMEOUT });
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
      if (attempt === ATTEMPTS_MAX) throw givenUp(piece, error);
      // The system restarts the node and its reader, and the ref stays valid.
      await system.whenUp(reader.node);
      index.pieces.retried++;
      return await count(reader, piece, attempt + 1);
    }
  }

  async function feed(reader: RefOf<typeof Reader>): Promise<void> {
    for (const piece of pieces) {
      index.merge(await count(reader, piece));
      onProgress(index);
      signal.throwIfAborted();
      if (index.isListed && index.pieces.merged >= index.pieces.listed / 2) killOnce();
    }
  }

  function killOnce(): void {
    if (kill !== undefined) killing ??= Promise.allSettled([system.kill(kill).then(() => system.whenUp(kill))]);
  }

  const nodes = system.nodes.filter((node) => node !== 'main');
  const readers = await Promise.all(nodes.map((node, n) => system.spawn(Reader, isAll, { node, name: `reader-${n}` })));
  index.startedAt = performance.now();
  await Promise.all(readers.flatMap((reader) => Array.from({ length: ASKS_PER_READER }, () => feed(reader))));
  // An empty folder has no halfway point.
  killOnce();
  await killing;
  return index;
}

function givenUp({ slices }: Piece, cause: Error): Error {
  const { file } = slices.reduce((largest, slice) => (slice.file.size > largest.file.size ? slice : largest));
  return new Error(`Gave up on the piece with ${file.path} after ${ATTEMPTS_MAX} attempts. ${cause.message}`, {
    cause,
  });
}

function* listPieces({ folder, isAll, pieceBytes }: IndexingOptions, index: Index): Generator<Piece> {
  const ahead: Piece[] = [];
  for (const piece of cut(walk(folder, index.passed), isAll, pieceBytes)) {
    ahead.push(piece);
    if (index.pieces.listed++ % LISTING_PACE === 0) yield ahead.shift() as Piece;
  }
  index.isListed = true;
  yield* ahead;
}
