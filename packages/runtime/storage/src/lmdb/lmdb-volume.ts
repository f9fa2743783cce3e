/**
 * An open LMDB volume with group commit. Batches accumulate in memory, and a flush makes them all durable together. The
 * next group accumulates while a flush is in flight, so a slow disk causes larger flushes rather than a longer queue.
 */

import type { StorageErrorCode } from '../errors.ts';
import { OpenStores } from '../open-stores.ts';
import type { StoreBatch, SyncOptions, Volume } from '../store.ts';
import { traceSync } from '../sync-trace.ts';
import { volumeEnded } from '../volume-errors.ts';
import type { CommitParts, Commits } from './commits.ts';
import { LmdbStore } from './lmdb-store.ts';
import type { ReadContent } from './log-state.ts';

export interface VolumeParts extends Omit<CommitParts, 'epoch'> {
  readonly commits: Commits;
  readonly read: ReadContent;
  readonly stores: readonly LmdbStore[];
  /** Copies the environment to a new path. */
  readonly copy: (path: string) => Promise<void>;
  /** Called after the volume has closed. */
  readonly forget: () => void;
}

export class LmdbVolume extends OpenStores<LmdbStore> implements Volume {
  readonly owner: string;
  private readonly parts: VolumeParts;
  private flushing: Promise<void> | undefined;
  /** Settles when the flush after the current one completes. */
  private next: PromiseWithResolvers<void> | undefined;
  private readonly backups = new Set<Promise<void>>();
  private nextId: number;
  private closed: Promise<void> | undefined;

  constructor(parts: VolumeParts) {
    super(parts.path, new Map(parts.stores.map((store) => [store.name, store])));
    this.parts = parts;
    this.owner = parts.owner;
    this.nextId = parts.stores.reduce((next, { id }) => Math.max(next, id + 1), 0);
  }

  protected override made(name: string): LmdbStore {
    const store = new LmdbStore(this.nextId++, name, this.parts.read);
    this.parts.commits.add(store, {}, { create: name });
    return store;
  }

  protected override dropped(store: LmdbStore): void {
    store.drop();
    this.parts.commits.add(store, {}, { drop: true });
  }

  override sync({ atOnce = false }: SyncOptions = {}): Promise<void> {
    try {
      this.check();
    } catch (error) {
      return Promise.reject(error);
    }
    if (!this.parts.commits.hasMore) return this.flushing ?? Promise.resolve();
    const isFirst = this.next === undefined;
    const next = (this.next ??= Promise.withResolvers());
    // Avoid an unhandled rejection if the caller, such as a stopped actor, no longer awaits the sync.
    if (isFirst) next.promise.catch(() => {});
    if (this.flushing === undefined) {
      if (atOnce) this.flush();
      else if (isFirst) this.schedule();
    }
    return next.promise;
  }

  backup(path: string): Promise<void> {
    const backup = this.checkpoint()
      .then(() => this.parts.copy(path))
      .finally(() => this.backups.delete(backup));
    this.backups.add(backup);
    return backup;
  }

  /** Writes all earlier batches to LMDB. Checkpoints are automatic, so only code that reads LMDB's file needs this. */
  async checkpoint(): Promise<void> {
    this.check();
    await this.parts.commits.checkpoint();
  }

  /** Switches to the journal immediately instead of after the first few syncs. */
  async prepare(): Promise<void> {
    this.check();
    await this.parts.commits.prepare();
    await this.parts.commits.checkpoint();
  }

  close(): Promise<void> {
    this.end('TROUPE_STORAGE_CLOSED');
    this.closed ??= this.settle()
      .then(() => this.parts.commits.finish())
      .then(() => this.parts.environment.close())
      .then(() => this.parts.forget());
    return this.closed;
  }

  /** Revokes and closes the volume because this thread has reopened it. */
  async abandon(): Promise<void> {
    this.end('TROUPE_STORAGE_REVOKED');
    await this.close();
  }

  override written(store: string, batch: StoreBatch, bytes: number): void {
    this.unsyncedBytes += bytes;
    this.parts.commits.add(this.byName.get(store) as LmdbStore, batch);
  }

  /** A failure during close replaces TROUPE_STORAGE_CLOSED as the reason. */
  private end(code: StorageErrorCode): void {
    if (this.ending === undefined || this.ending === 'TROUPE_STORAGE_CLOSED') this.ending = code;
  }

  /** Waits for pending syncs and backups. Closing LMDB during a backup would crash the process. */
  private async settle(): Promise<void> {
    for (;;) {
      const due = this.flushing ?? this.next?.promise ?? this.backups.values().next().value;
      if (due === undefined) return;
      await due.catch(() => {});
    }
  }

  /** Defers the flush, so that callers resumed by the previous flush can add their writes to this one. */
  private schedule(): void {
    process.nextTick(() => this.flush());
  }

  private flush(): void {
    const waiting = this.next;
    if (waiting === undefined || this.flushing !== undefined) return;
    this.next = undefined;
    this.flushing = waiting.promise;
    this.commit().then(
      () => this.flushed(waiting.resolve),
      (error: unknown) => this.flushed(() => waiting.reject(error)),
    );
  }

  private flushed(tell: () => void): void {
    this.flushing = undefined;
    tell();
    if (this.next === undefined) return;
    if (this.ending === undefined || this.ending === 'TROUPE_STORAGE_CLOSED') this.schedule();
    else {
      this.next.reject(volumeEnded(this.path, this.ending));
      this.next = undefined;
    }
  }

  private async commit(): Promise<void> {
    const bytes = this.unsyncedBytes;
    try {
      await traceSync(this.path, () => this.parts.commits.flush());
    } catch (error) {
      const { code } = error as { code: StorageErrorCode };
      if (code !== 'TROUPE_STORAGE_FULL') this.end(code);
      throw error;
    }
    this.unsyncedBytes -= bytes;
  }
}
