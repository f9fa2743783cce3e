/**
 * What a member writes down, in a store of `@troupe/storage`: entries are the store's log, term and vote and whose it is are
 * values, a log snapshot is a blob. Its fold is that of the core's records, kept on disk rather than made at each start.
 */
import { isTroupeError, type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import {
  type Configuration,
  type Entry,
  type LogIndex,
  type LogPosition,
  type LogSnapshot,
  plainFromBytes,
  plainToBytes,
  type RaftDurable,
  type RaftRecord,
  type Term,
} from '@troupe/raft';
import { type BlobChunk, type LogStore, VOLUME_BOUNDS, type Volume } from '@troupe/storage';
import { raftError } from '../errors.ts';
import type { MachineMark } from '../member.ts';
import { TermRuns } from './term-runs.ts';

/** Of a volume with one group. */
export const STORE_NAME = 'raft';
const FORMAT = 2;
/** Is read as it is, but has no blocks that are texts: who knows this one alone would pass over their commands. */
const FORMAT_BEFORE = 1;
/** What an entry takes in a store beside the bytes of its command, and more. @units bytes */
const ENTRY_HEAD_BYTES = 1_024;
/** A larger command no volume takes. @units bytes */
export const COMMAND_BYTES_MAX: number = VOLUME_BOUNDS.entryBytesMax - ENTRY_HEAD_BYTES;

interface Identity {
  readonly format: number;
  readonly cluster: string;
  readonly self: NodeId;
  readonly bootstrap: Configuration;
  readonly joinedAfter?: LogPosition | undefined;
}

type SnapshotPlace = Pick<LogSnapshot, 'lastIncludedIndex' | 'lastIncludedTerm'>;

interface SnapshotHead extends Omit<LogSnapshot, 'data' | 'phase'> {
  /** A former version wrote none. */
  readonly phase?: number;
  readonly blob: string;
  readonly bytes: number;
}

export class RaftStore {
  private readonly store: LogStore;
  private known: TermRuns | undefined;
  private snapshotIndex: number;
  /** The log snapshot of which parts have been written, and how much. What a crash leaves of one is dropped before the next. */
  private begun: { readonly blob: string; readonly size: number; chunks: number; bytes: number } | undefined;

  /** As it is found, or as a new one is. @throws TROUPE_RAFT_STORE_DAMAGED */
  constructor(store: LogStore) {
    this.store = store;
    this.snapshotIndex = readValue<SnapshotHead>(store, 'snapshot')?.lastIncludedIndex ?? 0;
    if (store.firstIndex !== this.snapshotIndex + 1 && store.lastIndex >= store.firstIndex)
      throw damaged(`entries from ${this.snapshotIndex + 1} on`, `from ${store.firstIndex} on`);
  }

  /** Of the log's entries, which are read for them once, and by `load` anyway. */
  private get terms(): TermRuns {
    return (this.known ??= this.termsOf(this.readEntries()));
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

  /** @throws TROUPE_RAFT_STORE_DAMAGED where nobody has written to it as a member */
  load(): RaftDurable {
    const { store } = this;
    const identity = readValue<Identity>(store, 'identity');
    if (identity === undefined) throw damaged('the record that says whose it is', 'none');
    if (identity.format !== FORMAT && identity.format !== FORMAT_BEFORE) throw ofAnotherVersion(identity);
    const hardState = readValue<{ term: Term; vote: NodeId | null }>(store, 'hard-state');
    const entries = this.readEntries();
    this.known ??= this.termsOf(entries);
    return {
      cluster: identity.cluster,
      self: identity.self,
      bootstrap: identity.bootstrap,
      joinedAfter: identity.joinedAfter,
      term: hardState?.term ?? (0 as Term),
      vote: hardState?.vote ?? null,
      snapshot: this.readSnapshot(),
      entries,
    };
  }

  /** The version of the machine that the log was applied by; undefined where none has run on it. */
  get machine(): string | undefined {
    return readValue<string>(this.store, 'machine');
  }

  /** This machine applies the log from now on. @throws TROUPE_RAFT_OTHER_MACHINE */
  runs({ version, isAccepted }: MachineMark): void {
    const known = this.machine;
    if (known !== undefined && known !== version && !isAccepted)
      throw raftError(
        'TROUPE_RAFT_OTHER_MACHINE',
        `Expected the machine that this store was applied by, ${known}, got ${version}. It would apply the same log with other results than were told. Start it with that; or have all members take a log snapshot by that (handle.takeSnapshot), write nothing more, and start them with acceptMachine: true.`,
        { known, version },
      );
    if (known !== version) this.store.write({ values: { machine: plainToBytes(version) } });
    const identity = readValue<Identity>(this.store, 'identity');
    if (identity?.format === FORMAT_BEFORE)
      this.store.write({ values: { identity: plainToBytes({ ...identity, format: FORMAT }) } });
  }

  /** One record, whole or not at all. Durable with the store's next sync. */
  write(record: RaftRecord): void {
    switch (record.kind) {
      case 'identity': {
        const { kind: _kind, ...its } = record;
        return this.store.write({ values: { identity: plainToBytes({ format: FORMAT, ...its }) } });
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
   * Records of any size, in order: where more would wait for a sync than may, one comes first. The last ones wait for the next. What is
   * left of a large log snapshot is brought to the disk in parts: at once it would hold up the thread.
   */
  writeAll(records: readonly RaftRecord[]): Promise<void> | undefined {
    const written = records.findIndex(
      (record) => record.kind === 'log-snapshot' || !hasWritten(() => this.write(record)),
    );
    return written === -1 ? undefined : this.writeInTurns(records.slice(written));
  }

  private async writeInTurns(records: readonly RaftRecord[]): Promise<void> {
    for (const record of records) {
      if (record.kind === 'log-snapshot') await this.writeParts(record.snapshot);
      await withRoom(this.store, () => this.write(record));
    }
  }

  /** All but the last, which comes with the record. */
  private async writeParts(snapshot: LogSnapshot): Promise<void> {
    const { lastIncludedIndex, lastIncludedTerm, data } = snapshot;
    if (lastIncludedIndex <= this.snapshotIndex) return;
    const size = VOLUME_BOUNDS.chunkBytesMax;
    for (let offset = this.writtenOf(snapshot).bytes; offset + size < data.length; offset += size) {
      // First: as much as may wait for a sync may have come before.
      await this.store.sync();
      const part = data.subarray(offset, offset + size);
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
    // One before it has failed.
    if (begun?.blob !== blob || begun.size !== size || begun.bytes !== offset) return;
    const inUse = readValue<SnapshotHead>(store, 'snapshot')?.blob;
    const dropBlobs = isFirst ? store.blobs().flatMap(({ name }) => (name === inUse ? [] : [name])) : [];
    const chunks = chunksOf(blob, begun.chunks, data);
    store.write({ dropBlobs, chunks });
    begun.chunks += chunks.length;
    begun.bytes += data.length;
  }

  /** What has been written in parts of this one: equal states make equal bytes. */
  private writtenOf(snapshot: LogSnapshot): { readonly chunks: number; readonly bytes: number } {
    const { begun } = this;
    return begun?.blob === blobOf(snapshot) && begun.size === snapshot.data.length ? begun : { chunks: 0, bytes: 0 };
  }

  private writeEntries({ index, previousTerm, entries }: Extract<RaftRecord, { kind: 'append' }>): void {
    // A log snapshot whose write was said to have failed may stand here all the same, and be ahead of what is written anew.
    const covered = Math.max(0, this.snapshotIndex + 1 - index);
    const from = index + covered;
    // An earlier write has failed that this one builds on.
    if (this.terms.at(from - 1) !== (covered === 0 ? previousTerm : entries[covered - 1]?.term)) return;
    const left = covered === 0 ? entries : entries.slice(covered);
    this.store.write({ append: { from, entries: left.map(entryToBytes) } });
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
      // The log differs from the snapshot: what stands after it was never committed.
      ...(isKept ? {} : { append: { from: next, entries: [] } }),
      values: { snapshot: plainToBytes(head) },
      dropBlobs: this.store.blobs().flatMap(({ name }) => (written.bytes > 0 && name === blob ? [] : [name])),
      chunks: chunksOf(blob, written.chunks, data.subarray(written.bytes)),
    });
    this.begun = undefined;
    if (!isKept) this.terms.append(next, []);
    this.terms.compact(index, term);
    this.snapshotIndex = index;
  }

  private readEntries(): Entry[] {
    const { store } = this;
    return store.entries(store.firstIndex, store.lastIndex + 1).map(entryFromBytes);
  }

  private readSnapshot(): LogSnapshot | null {
    const head = readValue<SnapshotHead>(this.store, 'snapshot');
    if (head === undefined) return null;
    const { blob, bytes, ...snapshot } = head;
    const data = new Uint8Array(bytes);
    for (let at = 0, chunk = 0; at < bytes; chunk++) {
      const part = this.store.chunk(blob, chunk);
      if (part === undefined) throw damaged(`${bytes} bytes of a log snapshot`, at);
      data.set(part, at);
      at += part.length;
    }
    return { ...snapshot, phase: snapshot.phase ?? 0, data };
  }
}

/**
 * That which `bootstrap` or a join has made in a member's volume. Without it the volume may stand where one was lost, and whoever
 * made it did not come to its end: a member that began with that would have forgotten its promises.
 *
 * @throws TROUPE_RAFT_STORE_DAMAGED
 */
export function memberStore(volume: Volume): LogStore {
  const store = volume.stores().includes(STORE_NAME) ? volume.open(STORE_NAME) : undefined;
  if (store !== undefined && isIdentified(store)) return store;
  throw raftError(
    'TROUPE_RAFT_STORE_DAMAGED',
    `Expected the store of ${volume.owner}, got one that was never made to its end. If the cluster has never run, remove its directory and bootstrap, restore or recover it again, as before; else remove the member, and join it anew with nothing where its store was.`,
    { owner: volume.owner },
  );
}

/** Whoever it was made for has never voted by it, nor kept anything in it: it has been begun, or only just made. */
export function isUnused(volume: Volume): boolean {
  return volume.stores().every((name) => {
    if (name !== STORE_NAME) return false;
    const store = volume.open(name);
    return store.lastIndex === 0 && store.names().every((value) => value === 'identity' || value === 'machine');
  });
}

/** A member has written to it. */
export function isIdentified(store: LogStore): boolean {
  return store.get('identity') !== undefined;
}

/** Writes; where more would wait for a sync than may, after one. */
export async function withRoom(store: LogStore, write: () => void): Promise<void> {
  if (hasWritten(write)) return;
  await store.sync();
  write();
}

/** False where more would wait for a sync than may. */
function hasWritten(write: () => void): boolean {
  try {
    write();
    return true;
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_STORAGE_OVERLOADED')) return false;
    throw error;
  }
}

function blobOf({ lastIncludedIndex, lastIncludedTerm }: SnapshotPlace): string {
  return `snapshot-${lastIncludedIndex}-${lastIncludedTerm}`;
}

function chunksOf(blob: string, first: number, data: Uint8Array): BlobChunk[] {
  const size = VOLUME_BOUNDS.chunkBytesMax;
  const count = Math.ceil(data.length / size);
  return Array.from({ length: count }, (_, at) => ({
    blob,
    index: first + at,
    bytes: data.subarray(at * size, (at + 1) * size),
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
    `Expected the store of ${self} of the cluster ${cluster} in format ${FORMAT}, got format ${format}. Open it with the version that wrote it.`,
    { data: { cluster, self, expected: FORMAT, format } },
  );
}

function damaged(expected: string, got: unknown, cause?: unknown): Error {
  return raftError(
    'TROUPE_RAFT_STORE_DAMAGED',
    `Expected ${expected} in the store of a member, got ${String(got)}. Keep the files; restore a backup, or remove the member and join it anew.`,
    { expected, got: String(got) },
    cause,
  );
}
