/**
 * A member's records in a store of `@troupe/storage`. Entries go to the store's log, the identity, term and vote are
 * values, and a log snapshot is a blob. The store always holds the fold of the core's records, so a start need not
 * replay them.
 */
import { isTroupeError, type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { atOnce } from '@troupe/state-machine';
import { bytesBetween } from '@troupe/state-machine/internal';
import { type BlobChunk, type LogStore, VOLUME_BOUNDS, type Volume } from '@troupe/storage';
import {
  type Configuration,
  type Entry,
  type LogIndex,
  type LogPosition,
  type LogSnapshot,
  membersOf,
  plainFromBytes,
  plainToBytes,
  type RaftDurable,
  type RaftRecord,
  type Term,
} from '../../index.ts';
import { raftError } from '../errors.ts';
import type { MachineMark } from '../member.ts';
import { TermRuns } from './term-runs.ts';

/** The name of the store in a volume with one group. */
export const STORE_NAME = 'raft';
const FORMAT = 2;
/** Format 1 is still read. It has no text blocks, and a version that knows only format 1 would skip their commands. */
const FORMAT_BEFORE = 1;
/** The name of the value that lists present and former members. Earlier versions neither write nor read it. */
const MEMBERS = 'members';
/** Beyond this number, the earliest members are forgotten. */
const REMEMBERED_MAX = 256;
/** An upper bound of an entry's overhead in a store. @units bytes */
const ENTRY_HEAD_BYTES = 1_024;
/** How much of the log is read in one turn. */
const READ_BYTES = threshold('raft.raft-store.readBytes', 1 << 20, [1, 64, 1_024]);
/** The largest command that a volume accepts. @units bytes */
export const COMMAND_BYTES_MAX: number = VOLUME_BOUNDS.entryBytesMax - ENTRY_HEAD_BYTES;

interface Identity {
  readonly format: number;
  readonly cluster: string;
  readonly self: NodeId;
  readonly bootstrap: Configuration;
  readonly joinedAfter?: LogPosition | undefined;
}

type SnapshotPosition = Pick<LogSnapshot, 'lastIncludedIndex' | 'lastIncludedTerm'>;

interface SnapshotHead extends Omit<LogSnapshot, 'data' | 'phase'> {
  /** Absent in stores written by early versions. */
  readonly phase?: number;
  readonly blob: string;
  readonly bytes: number;
}

export class RaftStore {
  private readonly store: LogStore;
  private known: TermRuns | undefined;
  private snapshotIndex: number;
  /** The log snapshot being written in parts. Parts left by a crash are dropped before the next snapshot. */
  private begun: { readonly blob: string; readonly size: number; chunks: number; bytes: number } | undefined;

  /** Wraps an existing or a new store. @throws TROUPE_RAFT_STORE_DAMAGED */
  constructor(store: LogStore) {
    this.store = store;
    this.snapshotIndex = readValue<SnapshotHead>(store, 'snapshot')?.lastIncludedIndex ?? 0;
    if (store.firstIndex !== this.snapshotIndex + 1 && store.lastIndex >= store.firstIndex)
      throw damaged(`entries from ${this.snapshotIndex + 1} on`, `from ${store.firstIndex} on`);
  }

  /** The terms of the log's entries, computed on first use or by `load`. */
  private get terms(): TermRuns {
    return (this.known ??= this.termsOf(atOnce(this.readEntries())));
  }

  private termsOf(entries: readonly Entry[]): TermRuns {
    const head = readValue<SnapshotHead>(this.store, 'snapshot');
    const terms = new TermRuns(this.snapshotIndex as LogIndex, head?.lastIncludedTerm ?? (0 as Term));
    terms.append(
      this.store.firstIndex,
      entries.map(({ term }) => term),
    );
    return terms;
  }

  /** @throws TROUPE_RAFT_STORE_DAMAGED if the store has no identity */
  load(): RaftDurable {
    return atOnce(this.loadIncrementally());
  }

  /** Like `load`, and yields every few megabytes. Nothing may be written meanwhile. */
  *loadIncrementally(): Generator<void, RaftDurable, void> {
    const { store } = this;
    const identity = readValue<Identity>(store, 'identity');
    if (identity === undefined) throw damaged('an identity record', 'none');
    if (identity.format !== FORMAT && identity.format !== FORMAT_BEFORE) throw ofAnotherVersion(identity);
    const hardState = readValue<{ term: Term; vote: NodeId | null }>(store, 'hard-state');
    const entries = yield* this.readEntries();
    this.known ??= this.termsOf(entries);
    return {
      cluster: identity.cluster,
      self: identity.self,
      bootstrap: identity.bootstrap,
      joinedAfter: identity.joinedAfter,
      term: hardState?.term ?? (0 as Term),
      vote: hardState?.vote ?? null,
      snapshot: yield* this.readSnapshot(),
      entries,
    };
  }

  /** The version of the machine that has applied the log, or undefined if none has run. */
  get machine(): string | undefined {
    return readValue<string>(this.store, 'machine');
  }

  /** The position of the group's log when this member joined, or undefined for a founder. */
  get joinedAfter(): LogPosition | undefined {
    return readValue<Identity>(this.store, 'identity')?.joinedAfter;
  }

  /** Everyone that has been a member, or undefined if this member joined later and so does not know the founders. */
  get everMembers(): readonly NodeId[] | undefined {
    const founders = readValue<Identity>(this.store, 'identity')?.bootstrap.voters ?? [];
    return founders.length === 0 ? undefined : [...founders, ...(readValue<NodeId[]>(this.store, MEMBERS) ?? [])];
  }

  /** Returns the values that add the members of these configurations, which compaction would otherwise forget. */
  private remembering(configurations: readonly Configuration[]): Record<string, Uint8Array> {
    const all = new Set([...(readValue<NodeId[]>(this.store, MEMBERS) ?? []), ...configurations.flatMap(membersOf)]);
    return { [MEMBERS]: plainToBytes([...all].slice(-REMEMBERED_MAX)) };
  }

  /** Records the machine that applies the log from now on. @throws TROUPE_RAFT_OTHER_MACHINE */
  runs({ version, isAccepted }: MachineMark): void {
    const known = this.machine;
    if (known !== undefined && known !== version && !isAccepted)
      throw raftError(
        'TROUPE_RAFT_OTHER_MACHINE',
        `This store was applied by the machine ${known}, not ${version}, and the same log could give different results. Start it with the original machine. To switch, call handle.takeSnapshot for every member under the original machine, write nothing more, and start with acceptMachine: true.`,
        { known, version },
      );
    if (known !== version) this.store.write({ values: { machine: plainToBytes(version) } });
    const identity = readValue<Identity>(this.store, 'identity');
    if (identity?.format === FORMAT_BEFORE)
      this.store.write({ values: { identity: plainToBytes({ ...identity, format: FORMAT }) } });
  }

  /** Writes one record atomically. It becomes durable with the store's next sync. */
  write(record: RaftRecord): void {
    switch (record.kind) {
      case 'identity': {
        const { kind: _kind, ...its } = record;
        // The log of a recovered store names the members of the former cluster.
        const forgotten = this.store.get(MEMBERS) && { [MEMBERS]: plainToBytes([]) };
        return this.store.write({ values: { identity: plainToBytes({ format: FORMAT, ...its }), ...forgotten } });
      }
      case 'hard-state': {
        const { term, vote } = record;
        return this.store.write({ values: { 'hard-state': plainToBytes({ term, vote }) } });
      }
      case 'append':
        return this.writeEntries(record);
      case 'log-snapshot-part':
        return this.writePart(record);
      case 'log-snapshot':
        if (record.snapshot.lastIncludedIndex > this.snapshotIndex) this.writeSnapshot(record.snapshot);
    }
  }

  /**
   * Writes records of any size in order, syncing in between if too much is pending. The last ones wait for the next
   * sync. A large log snapshot is written in parts, so that it does not block the thread.
   */
  writeAll(records: readonly RaftRecord[]): Promise<void> | undefined {
    const written = records.findIndex(
      (record) => record.kind === 'log-snapshot' || !hasWritten(() => this.write(record)),
    );
    return written === -1 ? undefined : this.writeIncrementally(records.slice(written));
  }

  private async writeIncrementally(records: readonly RaftRecord[]): Promise<void> {
    for (const record of records) {
      if (record.kind === 'log-snapshot') await this.writeParts(record.snapshot);
      await withRoom(this.store, () => this.write(record));
    }
  }

  /** Writes all parts but the last, which goes with the snapshot's record. */
  private async writeParts(snapshot: LogSnapshot): Promise<void> {
    const { lastIncludedIndex, lastIncludedTerm, data } = snapshot;
    if (lastIncludedIndex <= this.snapshotIndex) return;
    const size = VOLUME_BOUNDS.chunkBytesMax;
    for (let offset = this.writtenOf(snapshot).bytes; offset + size < data.length; offset += size) {
      // Sync first, because the pending writes may already be at their limit.
      await this.store.sync();
      const part = bytesBetween(data, offset, offset + size);
      this.writePart({ lastIncludedIndex, lastIncludedTerm, size: data.length, offset, data: part });
    }
  }

  private writePart({
    size,
    offset,
    data,
    ...of
  }: Omit<Extract<RaftRecord, { kind: 'log-snapshot-part' }>, 'kind'>): void {
    if (of.lastIncludedIndex <= this.snapshotIndex) return;
    const { store } = this;
    const blob = blobOf(of);
    const isFirst = offset === 0;
    if (isFirst) this.begun = { blob, size, chunks: 0, bytes: 0 };
    const { begun } = this;
    // An earlier part has failed.
    if (begun?.blob !== blob || begun.size !== size || begun.bytes !== offset) return;
    const inUse = readValue<SnapshotHead>(store, 'snapshot')?.blob;
    const dropBlobs = isFirst ? store.blobs().flatMap(({ name }) => (name === inUse ? [] : [name])) : [];
    const chunks = chunksOf(blob, begun.chunks, data);
    store.write({ dropBlobs, chunks });
    begun.chunks += chunks.length;
    begun.bytes += data.length;
  }

  /** Returns how much of this snapshot has been written in parts. Equal states have equal bytes. */
  private writtenOf(snapshot: LogSnapshot): { readonly chunks: number; readonly bytes: number } {
    const { begun } = this;
    return begun?.blob === blobOf(snapshot) && begun.size === snapshot.data.length ? begun : { chunks: 0, bytes: 0 };
  }

  private writeEntries({ index, previousTerm, entries }: Extract<RaftRecord, { kind: 'append' }>): void {
    // A log snapshot whose write was reported as failed may be durable anyway, and cover some of the rewritten entries.
    const covered = Math.max(0, this.snapshotIndex + 1 - index);
    const from = index + covered;
    // This write depends on an earlier one that failed.
    if (this.terms.at(from - 1) !== (covered === 0 ? previousTerm : entries[covered - 1]?.term)) return;
    const left = covered === 0 ? entries : entries.slice(covered);
    const append = { from, entries: left.map(entryToBytes) };
    if (!left.some(isConfiguration)) this.store.write({ append });
    else {
      const configurations = left.filter(isConfiguration).map(({ data }) => data as Configuration);
      this.store.write({ append, values: this.remembering(configurations) });
    }
    this.terms.append(
      from,
      left.map(({ term }) => term),
    );
  }

  private writeSnapshot(whole: LogSnapshot): void {
    const { data, ...snapshot } = whole;
    const { lastIncludedIndex: index, lastIncludedTerm: term } = snapshot;
    const blob = blobOf(snapshot);
    const head: SnapshotHead = { ...snapshot, blob, bytes: data.length };
    const written = this.writtenOf(whole);
    const isKept = this.terms.at(index) === term;
    const next = index + 1;
    this.store.write({
      compact: next,
      // The log conflicts with the snapshot, so its later entries were never committed.
      ...(isKept ? {} : { append: { from: next, entries: [] } }),
      values: { snapshot: plainToBytes(head), ...this.remembering([snapshot.configuration]) },
      dropBlobs: this.store.blobs().flatMap(({ name }) => (written.bytes > 0 && name === blob ? [] : [name])),
      chunks: chunksOf(blob, written.chunks, bytesBetween(data, written.bytes)),
    });
    this.begun = undefined;
    if (!isKept) this.terms.append(next, []);
    this.terms.compact(index, term);
    this.snapshotIndex = index;
  }

  private *readEntries(): Generator<void, Entry[], void> {
    const { store } = this;
    const entries: Entry[] = [];
    for (let index = store.firstIndex; index <= store.lastIndex; index = store.firstIndex + entries.length) {
      if (entries.length > 0) yield;
      for (const row of store.entries(index, store.lastIndex + 1, READ_BYTES.value)) entries.push(entryFromBytes(row));
    }
    return entries;
  }

  private *readSnapshot(): Generator<void, LogSnapshot | null, void> {
    const head = readValue<SnapshotHead>(this.store, 'snapshot');
    if (head === undefined) return null;
    const { blob, bytes, ...snapshot } = head;
    const data = new Uint8Array(bytes);
    for (let at = 0, chunk = 0; at < bytes; chunk++) {
      if (at >= READ_BYTES.value) yield;
      const part = this.store.chunk(blob, chunk);
      if (part === undefined) throw damaged(`${bytes} bytes of a log snapshot`, at);
      data.set(part, at);
      at += part.length;
    }
    return { ...snapshot, phase: snapshot.phase ?? 0, data };
  }
}

/**
 * Returns the store that `bootstrap` or a join created in a member's volume. A volume without one is incomplete and may
 * have replaced a lost volume. A member started on it would have forgotten its votes.
 *
 * @throws TROUPE_RAFT_STORE_DAMAGED
 */
export function memberStore(volume: Volume): LogStore {
  const store = volume.stores().includes(STORE_NAME) ? volume.open(STORE_NAME) : undefined;
  if (store !== undefined && isIdentified(store)) return store;
  if (store === undefined && volume.stores().length > 0)
    throw raftError(
      'TROUPE_RAFT_STORE_DAMAGED',
      `The store of ${volume.owner} holds no Raft log, but other data (${volume.stores().join(', ')}). Keep it, and give the Raft cluster another directory.`,
      { owner: volume.owner },
    );
  throw raftError(
    'TROUPE_RAFT_STORE_DAMAGED',
    `The store of ${volume.owner} was never completely created. If the cluster has never run, remove its directory and bootstrap, restore or recover it again. Otherwise remove the member, clear its store's path, and join it again.`,
    { owner: volume.owner, isIncomplete: true },
  );
}

/** Whether a volume is new or incomplete, and holds no vote or entry. */
export function isUnused(volume: Volume): boolean {
  return volume.stores().every((name) => {
    if (name !== STORE_NAME) return false;
    const store = volume.open(name);
    return store.lastIndex === 0 && store.names().every((value) => ['identity', 'machine', 'results'].includes(value));
  });
}

/** Whether the store has its identity record. */
export function isIdentified(store: LogStore): boolean {
  return store.get('identity') !== undefined;
}

/** Writes, after a sync if too much is pending. */
export async function withRoom(store: LogStore, write: () => void): Promise<void> {
  if (hasWritten(write)) return;
  await store.sync();
  write();
}

/** Returns false if too much is pending. */
function hasWritten(write: () => void): boolean {
  try {
    write();
    return true;
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_STORAGE_OVERLOADED')) return false;
    throw error;
  }
}

const isConfiguration = ({ kind }: Entry): boolean => kind === 'configuration';

function blobOf({ lastIncludedIndex, lastIncludedTerm }: SnapshotPosition): string {
  return `snapshot-${lastIncludedIndex}-${lastIncludedTerm}`;
}

function chunksOf(blob: string, first: number, data: Uint8Array): BlobChunk[] {
  const size = VOLUME_BOUNDS.chunkBytesMax;
  const count = Math.ceil(data.length / size);
  return Array.from({ length: count }, (_, at) => ({
    blob,
    index: first + at,
    bytes: bytesBetween(data, at * size, (at + 1) * size),
  }));
}

type EntryRow = [kind: Entry['kind'], term: Term, time: Ticks, bytes: number, data: never];

function entryToBytes({ kind, term, time, bytes, data }: Entry): Uint8Array {
  return plainToBytes([kind, term, time, bytes, data]);
}

function entryFromBytes(row: Uint8Array): Entry {
  const [kind, term, time, bytes, data] = decoded(row) as EntryRow;
  return { kind, term, time, bytes, data } as Entry;
}

function readValue<T>(store: LogStore, name: string): T | undefined {
  const bytes = store.get(name);
  return bytes === undefined ? undefined : (decoded(bytes) as T);
}

function decoded(bytes: Uint8Array): unknown {
  try {
    return plainFromBytes(bytes);
  } catch (error) {
    throw damaged('a record of this version', String(error), error);
  }
}

function ofAnotherVersion({ cluster, self, format }: Identity): Error {
  return new TroupeError(
    'TROUPE_STORAGE_VERSION',
    `The store of ${self} of the cluster ${cluster} has format ${format}, but this version reads format ${FORMAT}. Open it with the version that wrote it.`,
    { data: { cluster, self, expected: FORMAT, format } },
  );
}

function damaged(expected: string, got: unknown, cause?: unknown): Error {
  return raftError(
    'TROUPE_RAFT_STORE_DAMAGED',
    `A member's store is damaged: expected ${expected}, got ${String(got)}. Keep the files. Restore a backup, or remove the member and join it again.`,
    { expected, got: String(got) },
    cause,
  );
}
