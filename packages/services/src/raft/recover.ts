/**
 * Recovery from a lost quorum: when the disks of a majority are gone for good, one survivor's log becomes the beginning of
 * a new cluster of which it is the only voter. It is not Raft's doing, and breaks its promise: what a lost majority
 * had acknowledged, and this survivor never got, is gone. So it says what it found, and wants the loss accepted.
 *
 * The old store is read and stays as it is. The new one is under another name, so that no old member, should it come back
 * after all, is taken for one of the new cluster.
 *
 * Of many groups in one volume each has a log of its own, and the survivors of one may be furthest in one group and behind in
 * another. So they are recovered one by one, into the same new volume where that is wanted.
 */
import { mustBeObject, mustHaveOnly } from '@troupe/actors';
import type { NodeId, Ticks } from '@troupe/protocol';
import { isTroupeError, nodeId } from '@troupe/protocol';
import {
  type Configuration,
  configurationOf,
  type Entry,
  isOfWitness,
  type LogIndex,
  type RaftDurable,
  type RaftRecord,
  type Term,
} from '@troupe/raft';
import { locationOf, type OpenVolume, type StoreLocation } from '@troupe/replication';
import type { Volume } from '@troupe/storage';
import { makeStores, writeFirst } from './bootstrap.ts';
import { raftError } from './errors.ts';
import { mustBeAnother, mustBeName } from './member-options.ts';
import { GroupStores } from './store/group-storage.ts';
import { volumes } from './store/locations.ts';
import { memberStore, RaftStore } from './store/raft-store.ts';

export interface RecoverOptions {
  /** Of the cluster whose quorum is lost. */
  readonly directory: string;
  readonly cluster: string;
  /** Whose log to go on from. Of several survivors, the one whose last term, then last index, is highest. */
  readonly survivor: string;
  /** Of many groups (`groupStorage`), the one to recover: the new cluster has it under the same name. */
  readonly group?: string;
  /** The new cluster's name and directory. */
  readonly newCluster: string;
  readonly newDirectory: string;
  /** That acknowledged commands may be lost. */
  readonly acceptLoss: boolean;
  readonly openVolume?: OpenVolume;
}

/** Names of groups in a message. */
const SHOWN_MAX = 10;

const OPTIONS: { readonly [K in keyof Required<RecoverOptions>]: true } = {
  directory: true,
  cluster: true,
  survivor: true,
  group: true,
  newCluster: true,
  newDirectory: true,
  acceptLoss: true,
  openVolume: true,
};

/** What a store holds, as far as it can be told without its peers. */
export interface StoreSummary {
  readonly cluster: string;
  readonly self: NodeId;
  readonly term: Term;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly snapshotIndex: LogIndex;
  /** Of the newest configuration in it, committed or not: who has a vote. */
  readonly voters: readonly NodeId[];
}

export interface InspectOptions {
  /** Of many groups (`groupStorage`), the one to look at. */
  readonly group?: string;
  readonly openVolume?: OpenVolume;
}

/**
 * Makes the store of a new cluster of one out of a survivor's. Start it, then `join` others to it.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_LOSS_NOT_ACCEPTED, TROUPE_RAFT_ROLE of a witness,
 * TROUPE_RAFT_STORE_EXISTS; as `inspectStore`
 */
export async function recover(options: RecoverOptions): Promise<StoreSummary> {
  mustBeObject('what recover is given', options);
  mustHaveOnly('recover', options, Object.keys(OPTIONS));
  const { directory, cluster, survivor, group, newCluster, newDirectory, acceptLoss, openVolume } = options;
  for (const name of ['directory', 'cluster', 'survivor', 'newCluster', 'newDirectory'] as const)
    mustBeName(name, options[name]);
  mustBeAnother('newCluster', newCluster, cluster);
  const self = nodeId(survivor);
  const { durable, machine, floor } = await volumes.use(locationOf(directory, cluster, self), openVolume, (volume) => {
    const store = storeIn(volume, group);
    return { durable: store.load(), machine: store.machine, floor: new GroupStores(volume).floor };
  });
  const found = summaryOf(durable);
  if (isOfWitness(durable))
    throw raftError(
      'TROUPE_RAFT_ROLE',
      `Expected the store of a member that keeps commands, got that of the witness ${survivor}. Take another survivor, or restore a backup.`,
      { node: survivor },
    );
  if (acceptLoss !== true)
    throw raftError(
      'TROUPE_RAFT_LOSS_NOT_ACCEPTED',
      `Expected the loss to be accepted, got no word of it. ${survivor} has entries up to ${found.lastIndex} (term ${found.lastTerm}); what others had beyond them is lost, and entries of it that were never committed become so.`,
      { ...found },
    );
  const term = (Math.max(durable.term, found.lastTerm) + 1) as Term;
  const time = (durable.entries.at(-1)?.time ?? durable.snapshot?.time ?? 0) as Ticks;
  const { snapshot } = durable;
  const index = ((snapshot?.lastIncludedIndex ?? 0) + 1) as LogIndex;
  const previousTerm = snapshot?.lastIncludedTerm ?? (0 as Term);
  // It counts from the moment that it is in the log: whoever is in it alone elects itself.
  const alone: Entry = { kind: 'configuration', term, time, bytes: 0, data: configurationOf([self]) };
  const place = locationOf(newDirectory, newCluster, self);
  const records: readonly RaftRecord[] = [
    { kind: 'hard-state', term, vote: null },
    ...(snapshot === null ? [] : [{ kind: 'log-snapshot', snapshot } as const]),
    { kind: 'append', index, previousTerm, entries: [...durable.entries, alone] },
  ];
  if (group === undefined) await makeStores([place], [self], openVolume, records, machine);
  else await addGroup(place, group, openVolume, records, floor);
  return found;
}

/** To the volume that an earlier recovery has made for others, or to a new one. */
async function addGroup(
  place: StoreLocation,
  group: string,
  open: OpenVolume | undefined,
  records: readonly RaftRecord[],
  floor: number | undefined,
): Promise<void> {
  const add = async (volume: Volume): Promise<void> => {
    const groups = new GroupStores(volume);
    if (groups.keys.includes(group))
      throw raftError(
        'TROUPE_RAFT_STORE_EXISTS',
        `Expected no group '${group}' at ${place.path} yet, got one. It has been recovered, or begun anew: take another directory.`,
        { path: place.path, group },
      );
    // What was retired stays so. With the first group alone: it must end none that is here already.
    if (floor !== undefined && groups.floor === undefined && groups.keys.length === 0) await groups.retire(floor);
    await groups.make(group);
    await writeFirst(groups.of(group), place, [place.self], records);
    await volume.sync();
  };
  try {
    await volumes.use(place, open, add);
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_RAFT_STORE_MISSING')) throw error;
    // Of another group another survivor may be the first voter.
    await makeStores([place], [], open);
    await volumes.use(place, open, add);
  }
}

/**
 * What a member's store holds, or one group of many in it.
 *
 * @throws (rejects) TROUPE_RAFT_STORE_MISSING, TROUPE_RAFT_FOREIGN_STORE, TROUPE_RAFT_STORE_DAMAGED, TROUPE_RAFT_GROUP_UNKNOWN,
 * TROUPE_STORAGE_…
 */
export async function inspectStore(
  directory: string,
  cluster: string,
  self: string,
  { group, openVolume }: InspectOptions = {},
): Promise<StoreSummary> {
  const place = locationOf(directory, cluster, nodeId(self));
  return await volumes.use(place, openVolume, (volume) => summaryOf(storeIn(volume, group).load()));
}

/** Of each group in a member's volume, by name; empty where it holds none. @throws (rejects) as `inspectStore` */
export async function inspectGroups(
  directory: string,
  cluster: string,
  self: string,
  { openVolume }: Pick<InspectOptions, 'openVolume'> = {},
): Promise<ReadonlyMap<string, StoreSummary>> {
  return await volumes.use(locationOf(directory, cluster, nodeId(self)), openVolume, (volume) => {
    const groups = new GroupStores(volume);
    return new Map(groups.keys.map((key) => [key, summaryOf(groups.of(key).load())]));
  });
}

/** @throws TROUPE_RAFT_GROUP_UNKNOWN */
function storeIn(volume: Volume, group: string | undefined): RaftStore {
  const groups = new GroupStores(volume);
  const { keys } = groups;
  if (group === undefined && keys.length === 0) return new RaftStore(memberStore(volume));
  if (group !== undefined && keys.includes(group)) return groups.of(group);
  const shown = keys.length > SHOWN_MAX ? `${keys.slice(0, SHOWN_MAX).join(', ')}, …` : keys.join(', ');
  throw raftError(
    'TROUPE_RAFT_GROUP_UNKNOWN',
    `Expected the name of a group in the volume of ${volume.owner}, got ${group === undefined ? 'none' : `'${group}'`}. It has ${keys.length === 0 ? 'none' : `${keys.length}: ${shown}`}.`,
    { group, groups: keys },
  );
}

function summaryOf({ cluster, self, term, bootstrap, snapshot, entries }: RaftDurable): StoreSummary {
  const last = entries.findLast(({ kind }) => kind === 'configuration')?.data as Configuration | undefined;
  const snapshotIndex = snapshot?.lastIncludedIndex ?? (0 as LogIndex);
  return {
    cluster,
    self,
    term,
    lastIndex: (snapshotIndex + entries.length) as LogIndex,
    lastTerm: entries.at(-1)?.term ?? snapshot?.lastIncludedTerm ?? (0 as Term),
    snapshotIndex,
    voters: (last ?? snapshot?.configuration ?? bootstrap).voters,
  };
}
