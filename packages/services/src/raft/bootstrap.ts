/**
 * The beginning of a cluster on disk: an act of its own, done once. It makes the members' stores and says in each who the
 * first voters are. A start then finds them; it never makes any.
 */
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId, type Ticks } from '@troupe/protocol';
import {
  configurationOf,
  JOINED_TERM_MAX,
  type LogIndex,
  type LogPosition,
  type LogSnapshot,
  type RaftRecord,
  type Term,
} from '@troupe/raft';
import { locationOf, lockStore, type OpenVolume, type StoreLocation } from '@troupe/replication';
import { volumesIn } from '@troupe/storage';
import type { Backup } from './backup.ts';
import { raftError } from './errors.ts';
import { mustBeMembers, mustBeName } from './member-options.ts';
import { volumes } from './store/locations.ts';
import { isUnused, RaftStore, STORE_NAME } from './store/raft-store.ts';

export interface BootstrapOptions {
  readonly cluster: string;
  /** The first voters. */
  readonly nodes: readonly string[];
  readonly directory: string;
  /** As in the settings of `defineRaft`. */
  readonly openVolume?: OpenVolume;
}

const OPTIONS: { readonly [K in keyof Required<BootstrapOptions>]: true } = {
  cluster: true,
  nodes: true,
  directory: true,
  openVolume: true,
};

export interface MemberBootstrapOptions extends BootstrapOptions {
  /**
   * These are no first voters: they take part anew in many groups (`groupStorage`) that go on without them. As in the options of their
   * cores. One of a single cluster is made by `handle.join`.
   */
  readonly joinedAfter?: LogPosition;
}

/**
 * Makes the stores of a new cluster.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID; TROUPE_RAFT_STORE_EXISTS where the directory has any already: the cluster has been
 * bootstrapped, or part of it was before a crash: of a cluster that was never started, remove the directory and bootstrap again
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

/** Makes the stores of a new cluster whose machine begins with what a backup holds. */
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

/** Of all members, before anything is made for one. */
function checked(what: string, options: BootstrapOptions, more: readonly string[] = []) {
  mustBeObject(`what ${what} is given`, options);
  mustHaveOnly(what, options, [...Object.keys(OPTIONS), ...more]);
  const { cluster, nodes, directory } = options;
  mustBeName('cluster', cluster);
  mustBeName('directory', directory);
  const voters = mustBeMembers('nodes', nodes);
  return { voters, places: voters.map((self) => locationOf(directory, cluster, self)) };
}

/** How a member begins: among the first voters, or without a cluster where there are none; or it joins, after what is committed already. */
export type Beginning = readonly NodeId[] | LogPosition;

/**
 * Makes stores, all or none; after a failure, as on a full disk, nothing is left that would be in the way of the next try.
 *
 * All are there before one says whose it is. 1. The store of n1 is lost; 2. the cluster is bootstrapped again, which makes that of n1, and
 * fails at n2; 3. a start finds all stores, and n1 has forgotten what it promised.
 *
 * @param machine the version of that which has applied the entries among the records
 */
export async function makeStores(
  places: readonly StoreLocation[],
  begins: Beginning,
  open: OpenVolume | undefined,
  records: readonly RaftRecord[] = [],
  machine?: string,
): Promise<void> {
  // Others than the default may mean anything by a path.
  const origin = open === undefined && !('index' in begins) && begins.length > 0 ? randomUUID() : undefined;
  if (origin !== undefined) for (const { path } of places) mustBeFirst(dirname(path));
  await volumes.createAll(places, open, origin, async (volume, place) => {
    const store = new RaftStore(volume.open(STORE_NAME, { create: true }));
    if (machine !== undefined) store.runs({ version: machine, isAccepted: false });
    await writeFirst(store, place, begins, records);
  });
}

/**
 * Makes the store of a member that joins, or takes over the one of a join that failed, or was cut short by the end of its process: what has promised
 * nothing can't be forgotten.
 *
 * @throws (rejects) TROUPE_RAFT_STORE_EXISTS; as `volumes.open`
 */
export async function makeJoining(
  place: StoreLocation,
  after: LogPosition,
  open: OpenVolume | undefined,
): Promise<void> {
  // Of two at once the second would take over what the first is making.
  const letGo = await lockStore(`${place.path}.new`);
  try {
    await makeStores([place], after, open);
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_RAFT_STORE_EXISTS')) throw error;
    // What can't be looked at is in the way, too.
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
 * Where a member has a store, no cluster begins. 1. The store of n1 is lost; 2. n1 is bootstrapped alone; 3. it elects itself, and
 * answers as a cluster of its own beside that of the others.
 *
 * @throws TROUPE_RAFT_STORE_EXISTS
 */
function mustBeFirst(directory: string): void {
  const found = volumesIn(directory);
  if (found.length === 0) return;
  throw raftError(
    'TROUPE_RAFT_STORE_EXISTS',
    `Expected no store in ${directory}, where a cluster was to begin, got that of ${found.join(', ')}. A cluster that has been bootstrapped is started; another takes a directory of its own. Where a crash has cut the bootstrap short, and it has never run, remove the directory and bootstrap, restore or recover it again, as before. Where a member has lost its store, start the others alone, handle.remove it, and handle.join it anew; where a majority has, recover the cluster from a survivor.`,
    { directory, found },
  );
}

/** What a new store begins with. */
export async function writeFirst(
  store: RaftStore,
  { cluster, self }: StoreLocation,
  begins: Beginning,
  records: readonly RaftRecord[],
): Promise<void> {
  const [voters, joinedAfter] = 'index' in begins ? [[], begins] : [begins];
  // Last: a store that a crash leaves half made is no member's, and is refused.
  await store.writeAll([
    ...records,
    { kind: 'identity', cluster, self, bootstrap: configurationOf(voters), joinedAfter },
  ]);
}
