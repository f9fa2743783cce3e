/**
 * Indexes a folder with a ledger on `main`, and one reader and one shard on each worker node. One node is killed
 * halfway, and the data that it loses is read again.
 */

import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { isTroupeError, type OwnedRef, type ProtocolFrom, type Ref, type System } from 'troupe';
import type { Progress } from './book.ts';
import { Ledger } from './ledger.ts';
import { cut } from './piece.ts';
import { addEntries, type ShardProtocol } from './protocol.ts';
import { Reader } from './reader.ts';
import { Shard } from './shard.ts';
import { type Passed, walk } from './walk.ts';

export interface IndexingOptions {
  readonly folder: string;
  /** Whether generated files are counted too. */
  readonly isAll: boolean;
  /** The size of a piece. Tests make it small. */
  readonly pieceBytes?: number;
  /** The node to kill halfway. */
  readonly kill: string | undefined;
  readonly signal: AbortSignal;
  readonly onProgress: (progress: Progress) => void;
}

export interface Index {
  readonly counts: ReadonlyMap<string, number>;
  readonly progress: Progress;
  /** Files found. */
  readonly files: number;
  readonly passed: Passed;
}

interface Crew {
  readonly ledger: OwnedRef<ProtocolFrom<typeof Ledger>>;
  readonly shards: readonly Ref<ShardProtocol>[];
}

/** The piece list is kept in memory, so its size is limited. */
const PIECES_MAX = 250_000;
/** How often the ledger is polled, in milliseconds. */
const POLL_INTERVAL = 15;
/**
 * Give up after this many polls without progress, about 30 seconds. Polls are counted instead of time, because time
 * also passes while the process is suspended.
 */
const IDLE_POLLS_MAX = 2_000;

/** @throws (rejects) if the signal aborts or progress stops. */
export async function buildIndex(system: System, options: IndexingOptions): Promise<Index> {
  const crew = await spawnCrew(system, options.isAll);
  const ending = new AbortController();
  const signal = AbortSignal.any([options.signal, ending.signal]);
  const passed: Passed = { links: 0, unreadable: 0, tooLarge: 0 };
  try {
    const [files, done] = await Promise.all([
      listFiles(crew, options, passed, signal),
      watch(system, crew, options, signal),
    ]);
    return { ...done, files, passed };
  } finally {
    ending.abort();
  }
}

/** Spawns the actors. The system restarts each on the same node, and its name and refs stay valid. */
async function spawnCrew(system: System, isAll: boolean): Promise<Crew> {
  const workers = system.nodes.filter((node) => node !== 'main');
  const ledger = await system.spawn(Ledger, workers.length, { node: 'main', name: 'ledger' });
  const shards = await Promise.all(
    workers.map((node, shard) => system.spawn(Shard, { shard, ledger }, { node, name: `shard-${shard}` })),
  );
  await Promise.all(
    workers.map((node, reader) =>
      system.spawn(Reader, { reader, ledger, shards, isAll }, { node, name: `reader-${reader}` }),
    ),
  );
  return { ledger, shards };
}

/** @returns how many files there are */
async function listFiles(
  { ledger }: Crew,
  options: IndexingOptions,
  passed: Passed,
  signal: AbortSignal,
): Promise<number> {
  let files = 0;
  for (const piece of cut(walk(options.folder, passed), options.isAll, options.pieceBytes)) {
    signal.throwIfAborted();
    if (piece.id >= PIECES_MAX)
      throw new RangeError(`${options.folder} has more than ${PIECES_MAX} pieces of work. Index a smaller folder.`);
    files += piece.slices.filter(({ from }) => from === 0).length;
    await ledger.room();
    ledger.tell.list([piece]);
    // The walk is synchronous, and the ledger runs on this thread.
    await nextTurn();
  }
  await ledger.room();
  ledger.tell.listed();
  return files;
}

async function watch(
  system: System,
  { ledger, shards }: Crew,
  { kill, onProgress }: IndexingOptions,
  signal: AbortSignal,
): Promise<Pick<Index, 'counts' | 'progress'>> {
  let isKillDue = kill !== undefined;
  let last = '';
  let idlePolls = 0;
  for (;;) {
    signal.throwIfAborted();
    const progress = await ledger.ask.progress();
    onProgress(progress);
    if (isKillDue && progress.isListed && progress.confirmed >= progress.batches / 2) {
      isKillDue = false;
      await system.kill(kill as string);
    } else if (!isKillDue && progress.isComplete) {
      const counts = await collect(shards, progress);
      if (counts !== undefined) return { counts, progress };
    }
    const state = JSON.stringify(progress);
    idlePolls = state === last ? idlePolls + 1 : 0;
    if (idlePolls > IDLE_POLLS_MAX) throw new Error(`Indexing made no progress in ${IDLE_POLLS_MAX} polls: ${state}`);
    last = state;
    await sleep(POLL_INTERVAL, undefined, { signal });
  }
}

/** Merges the counts of all shards. Returns undefined if a shard has restarted since the ledger reported completion. */
async function collect(
  shards: readonly Ref<ShardProtocol>[],
  { incarnations }: Progress,
): Promise<Map<string, number> | undefined> {
  const all = new Map<string, number>();
  try {
    const areCurrent = await Promise.all(
      shards.map(async (ref, shard) => {
        for await (const entries of ref.stream.entries()) {
          if (entries.incarnation !== incarnations[shard]) return false;
          addEntries(all, entries);
        }
        return true;
      }),
    );
    return areCurrent.includes(false) ? undefined : all;
  } catch (error) {
    if (isTroupeError(error)) return undefined;
    throw error;
  }
}
