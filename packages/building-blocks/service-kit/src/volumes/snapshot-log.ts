/**
 * A `RecordLog` for a core whose records contain snapshots of a machine. A large snapshot is written to a blob, one chunk
 * at a time, and its record holds only a reference. No turn then encodes a whole state, and compaction never copies one.
 */
import { type Core, type CoreShape, type ErrorCode, isTroupeError, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type LogStore, VOLUME_BOUNDS } from '@troupe/storage';
import { BLOB_VERSION, RecordLog } from './record-log.ts';
import { type StorageHost, stepByStep } from './storage-host.ts';

interface Snapshot {
  readonly data: Uint8Array;
}

interface BlobReference {
  readonly blob: string;
  readonly length: number;
}

/** A snapshot in the log's own copy of a record or of the durable state. */
interface StoredSnapshot {
  data: Uint8Array | BlobReference;
}

/** Where a core keeps its snapshots. */
export interface SnapshotLayout<S extends CoreShape> {
  /** Returns the record with each of its snapshots replaced by the result of `copy`. */
  mapRecord(record: S['Record'], copy: <T extends Snapshot>(snapshot: T) => T): S['Record'];
  snapshotsIn(durable: S['Durable']): Iterable<Snapshot>;
  /** Whether a record makes earlier snapshots and most of the log obsolete. */
  truncates(record: S['Record']): boolean;
  /** Reads a range of a snapshot's data. */
  bytesBetween(data: Uint8Array, from: number, to: number): Uint8Array;
}

/** A snapshot of up to one chunk stays in its record. */
const CHUNK_BYTES = threshold('service-kit.snapshot-log.chunkBytes', VOLUME_BOUNDS.chunkBytesMax, [4_096, 32_768]);
/** Between truncations, a new base would only repeat the log in one turn. This bounds a log that is never truncated. */
const EXCESS_BYTES_MAX = threshold('service-kit.snapshot-log.excessBytesMax', 2 ** 27, [1_024, 16_384]);

/** The records of one member. Calls must not overlap. */
export class SnapshotLog<S extends CoreShape> {
  readonly #log: RecordLog<S>;
  readonly #store: LogStore;
  readonly #layout: SnapshotLayout<S>;
  readonly #host: StorageHost;
  #blobBytes = 0;

  constructor(core: Core<S>, store: LogStore, layout: SnapshotLayout<S>, foreign: ErrorCode, host: StorageHost) {
    this.#log = new RecordLog(core, store, { foreign });
    this.#store = store;
    this.#layout = layout;
    this.#host = host;
    this.#countBlobs();
  }

  /** @throws (rejects) the `foreign` code for an unknown version, TROUPE_STORAGE_CORRUPT if a blob is incomplete */
  async load(): Promise<S['Durable'] | undefined> {
    const { durable, inBlobs } = await this.#fold();
    this.#keepBlobs(inBlobs);
    for (const snapshot of inBlobs) snapshot.data = await this.#readBlob(snapshot.data as BlobReference);
    return durable;
  }

  /** Writes the records atomically. They are durable after the volume's next sync. Returns undefined if it has finished. */
  append(given: readonly S['Record'][]): Promise<void> | undefined {
    const layout = this.#layout;
    const large: StoredSnapshot[] = [];
    const copy = <T extends Snapshot>(snapshot: T): T => {
      const { data } = snapshot;
      const isInline = data.length <= CHUNK_BYTES.value;
      const stored = { ...snapshot, data: isInline ? layout.bytesBetween(data, 0, data.length) : data };
      if (!isInline) large.push(stored);
      return stored;
    };
    const records = given.map((record) => layout.mapRecord(record, copy));
    const hasBlobs = large.length > 0 || this.#blobBytes > 0;
    const { excessBytes } = this.#log;
    const compacts = records.some(layout.truncates)
      ? hasBlobs || excessBytes > 0
      : excessBytes > this.#blobBytes + EXCESS_BYTES_MAX.value;
    if (large.length > 0 || compacts) return this.#appendIncrementally(records, large, compacts);
    this.#log.appendGroup(records);
    return undefined;
  }

  async #appendIncrementally(
    records: readonly S['Record'][],
    large: readonly StoredSnapshot[],
    compacts: boolean,
  ): Promise<void> {
    const store = this.#store;
    const names = large.map((_, at) => `snapshot-${store.lastIndex + 1}-${at}`);
    try {
      for (const [at, snapshot] of large.entries())
        snapshot.data = await this.#writeBlob(names[at] as string, snapshot.data as Uint8Array);
    } catch (error) {
      // The disk may have space for the log, though not for this snapshot.
      if (isTroupeError(error, 'TROUPE_STORAGE_FULL')) store.write({ dropBlobs: names });
      throw error;
    }
    this.#countBlobs();
    if (!compacts) return this.#log.appendGroup(records, BLOB_VERSION);
    const { durable, inBlobs } = await this.#fold(records);
    this.#log.replace(durable, inBlobs.length > 0 ? BLOB_VERSION : undefined);
    this.#keepBlobs(inBlobs);
  }

  async #fold(more: readonly S['Record'][] = []) {
    const durable = this.#log.fold(await stepByStep(this.#host, this.#log.loadIncrementally(BLOB_VERSION)), more);
    const snapshots: StoredSnapshot[] = durable === undefined ? [] : [...this.#layout.snapshotsIn(durable)];
    return { durable, inBlobs: snapshots.filter(({ data }) => 'blob' in data) };
  }

  /** Drops the blobs of all other snapshots, including those that a crash has left unfinished. */
  #keepBlobs(snapshots: readonly StoredSnapshot[]): void {
    const kept = snapshots.map(({ data }) => (data as BlobReference).blob);
    const dropBlobs = this.#store.blobs().flatMap(({ name }) => (kept.includes(name) ? [] : [name]));
    if (dropBlobs.length > 0) this.#store.write({ dropBlobs });
    this.#countBlobs();
  }

  #countBlobs(): void {
    this.#blobBytes = this.#store.blobs().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async #writeBlob(blob: string, data: Uint8Array): Promise<BlobReference> {
    for (let index = 0; index * CHUNK_BYTES.value < data.length; index++) {
      const bytes = this.#layout.bytesBetween(data, index * CHUNK_BYTES.value, (index + 1) * CHUNK_BYTES.value);
      this.#store.write({ dropBlobs: index === 0 ? [blob] : [], chunks: [{ blob, index, bytes }] });
      await this.#store.sync();
    }
    return { blob, length: data.length };
  }

  async #readBlob({ blob, length }: BlobReference): Promise<Uint8Array> {
    const found = this.#store.blobs().find(({ name }) => name === blob)?.bytes ?? 0;
    if (found !== length) {
      const message = `A member's store is damaged: it has ${found} of the ${length} bytes of ${blob}. Keep the files, and restore a backup.`;
      throw new TroupeError('TROUPE_STORAGE_CORRUPT', message, { data: { blob } });
    }
    const data = new Uint8Array(length);
    for (let index = 0, offset = 0; offset < length; index++) {
      await this.#host.nextTurn();
      const chunk = this.#store.chunk(blob, index) as Uint8Array;
      data.set(chunk, offset);
      offset += chunk.length;
    }
    return data;
  }
}
