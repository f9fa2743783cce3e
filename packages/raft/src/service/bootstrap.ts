/**
 * Creates the stores of a cluster on disk and records its initial voters. This is a separate, one-time step, unless
 * `start` is given `storage.create`.
 */
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId, type Ticks } from '@troupe/protocol';
import {
  currentDisk,
  locationOf,
  mustBeMembers,
  mustBeName,
  type OpenVolume,
  type StoreLocation,
} from '@troupe/service-kit';
import { volumesIn } from '@troupe/storage';
import {
  configurationOf,
  JOINED_TERM_MAX,
  type LogIndex,
  type LogPosition,
  type LogSnapshot,
  type RaftRecord,
  type Term,
} from '../index.ts';
import type { Backup } from './backup.ts';
import { raftError } from './errors.ts';
import { volumes } from './store/locations.ts';
import { isUnused, RaftStore, STORE_NAME } from './store/raft-store.ts';

/** The options of `bootstrap` and `restore`. */
export interface BootstrapOptions {
  /** The cluster's name. */
  readonly cluster: string;
  /** The initial voters. */
  readonly nodes: readonly string[];
  /** The directory in which each member gets a volume. */
  readonly directory: string;
  /** The same as in the settings of `defineRaft`. */
  readonly openVolume?: OpenVolume;
}

const OPTIONS: { readonly [K in keyof Required<BootstrapOptions>]: true } = {
  cluster: true,
  nodes: true,
  directory: true,
  openVolume: true,
};

/** The options of `bootstrap`. */
export interface MemberBootstrapOptions extends BootstrapOptions {
  /**
   * Creates stores for nodes that rejoin existing groups (`groupStorage`), not for initial voters. See
   * `RaftOptions.joinedAfter`. For a single cluster, use `handle.join`.
   */
  readonly joinedAfter?: LogPosition;
}

/**
 * Creates the stores of a new cluster. Call it once, before the first `start`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, or TROUPE_RAFT_STORE_EXISTS if the directory already has a store. If a crash
 * interrupted the bootstrap and the cluster never ran, remove the directory and bootstrap again.
 */
export async function bootstrap(options: MemberBootstrapOptions): Promise<void> {
  const { voters, places } = checked('bootstrap', options, ['joinedAfter']);
  const { joinedAfter, openVolume } = options;
  if (
    joinedAfter !== undefined &&
    !(joinedAfter?.index >= 0 && joinedAfter.term >= 0 && joinedAfter.term <= JOINED_TERM_MAX)
  )
    throw optionInvalid('joinedAfter', 'the index and the term of an entry', joinedAfter);
  await makeStores(places, joinedAfter ?? voters, openVolume);
}

/** Creates the stores of a new cluster from a backup. */
export async function bootstrapFrom(backup: Backup, options: BootstrapOptions): Promise<void> {
  const { voters, places } = checked('restore', options);
  const { index, time, data, machine } = backup;
  const snapshot: LogSnapshot = {
    lastIncludedIndex: Math.max(index, 1) as LogIndex,
    lastIncludedTerm: FIRST_TERM,
    time: time as Ticks,
    phase: 0,
    configuration: configurationOf(voters),
    data,
  };
  const records: RaftRecord[] = [
    { kind: 'hard-state', term: FIRST_TERM, vote: null },
    { kind: 'log-snapshot', snapshot },
  ];
  await makeStores(places, voters, options.openVolume, records, machine);
}

const FIRST_TERM = 1 as Term;

/** Validates the options for all members before anything is created. */
function checked(what: string, options: BootstrapOptions, more: readonly string[] = []) {
  mustBeObject(`what ${what} is given`, options);
  mustHaveOnly(what, options, [...Object.keys(OPTIONS), ...more]);
  const { cluster, nodes, directory } = options;
  mustBeName('cluster', cluster);
  mustBeName('directory', directory);
  const voters = mustBeMembers('nodes', nodes);
  return { voters, places: voters.map((self) => locationOf(directory, cluster, self)) };
}

/**
 * The initial voters, which are empty for a member that waits to be added, or the committed position at which a member
 * joins.
 */
export type Beginning = readonly NodeId[] | LogPosition;

/**
 * Creates all stores, or none. A failure leaves nothing that would block the next attempt.
 *
 * @param machine the version of the machine that applied the entries in `records`
 */
export async function makeStores(
  places: readonly StoreLocation[],
  begins: Beginning,
  open: OpenVolume | undefined,
  records: readonly RaftRecord[] = [],
  machine?: string,
): Promise<void> {
  // A custom `open` may give paths any meaning, so it gets no origin file.
  const origin = open === undefined && !('index' in begins) && begins.length > 0 ? randomUUID() : undefined;
  if (origin !== undefined) for (const { path } of places) mustBeFirst(dirname(path));
  await createStores(places, begins, open, origin, records, machine);
}

/** Like `makeStores`, with a given origin, in a directory that may hold the stores of other members. */
export async function createStores(
  places: readonly StoreLocation[],
  begins: Beginning,
  open: OpenVolume | undefined,
  origin: string | undefined,
  records: readonly RaftRecord[] = [],
  machine?: string,
): Promise<void> {
  await volumes.createAll(places, open, origin, async (volume, place) => {
    const store = new RaftStore(volume.open(STORE_NAME, { create: true }));
    if (machine !== undefined) store.runs({ version: machine, isAccepted: false });
    await writeFirst(store, place, begins, records);
  });
}

/**
 * Creates the store of a joining member. The store of an earlier failed join is reused if it holds no votes or entries.
 *
 * @throws (rejects) TROUPE_RAFT_STORE_EXISTS, and the errors of `volumes.open`
 */
export async function makeJoining(
  place: StoreLocation,
  after: LogPosition,
  open: OpenVolume | undefined,
): Promise<void> {
  // Without the lock, a concurrent join could take over the store while it is being created.
  const letGo = await currentDisk().lock(`${place.path}.new`);
  try {
    await makeStores([place], after, open);
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_RAFT_STORE_EXISTS')) throw error;
    // An unreadable store counts as used.
    if (!(await volumes.use(place, open, isUnused).catch(() => false))) throw error;
    await volumes.use(place, open, async (volume) => {
      if (volume.stores().includes(STORE_NAME)) volume.drop(STORE_NAME);
      await writeFirst(new RaftStore(volume.open(STORE_NAME, { create: true })), place, after, []);
      await volume.sync();
    });
  } finally {
    letGo();
  }
}

/**
 * Rejects a directory that has any store. Otherwise a member that lost its store could be bootstrapped alone, and run
 * as a second cluster beside the others.
 *
 * @throws TROUPE_RAFT_STORE_EXISTS
 */
function mustBeFirst(directory: string): void {
  const found = volumesIn(directory);
  if (found.length === 0) return;
  throw raftError(
    'TROUPE_RAFT_STORE_EXISTS',
    `Cannot create a cluster in ${directory}: it already has the stores of ${found.join(', ')}. Start that cluster, or use another directory. If a crash interrupted the bootstrap and the cluster never ran, remove the directory and bootstrap, restore or recover it again. If one member has lost its store, start the others, then call handle.remove and handle.join for it. If a majority has, recover the cluster from a survivor.`,
    { directory, found },
  );
}

/** Writes the first records of a new store. */
export async function writeFirst(
  store: RaftStore,
  { cluster, self }: StoreLocation,
  begins: Beginning,
  records: readonly RaftRecord[],
): Promise<void> {
  const [voters, joinedAfter] = 'index' in begins ? [[], begins] : [begins];
  // The identity comes last, so that a store left incomplete by a crash is rejected.
  await store.writeAll([
    ...records,
    { kind: 'identity', cluster, self, bootstrap: configurationOf(voters), joinedAfter },
  ]);
}
