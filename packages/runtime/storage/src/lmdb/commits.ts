/**
 * Makes the batches of a volume durable. A sync is normally one append to the journal. LMDB holds the checkpoint: when
 * a journal file fills up, one background transaction writes all changes since the last checkpoint. Entries therefore
 * reach LMDB in large blocks, and entries compacted in the meantime never reach it.
 *
 * An LMDB commit is also durable. A sync uses one instead of the journal:
 * - after opening, until the journal exists and a checkpoint refers to it;
 * - for batches too large for a journal file;
 * - if the disk has no space for a journal, until the volume is reopened.
 */

import { setImmediate } from 'node:timers';
import { assert } from '@troupe/protocol';
import { batchBytes, type JournalBatch } from '../journal/batch-codec.ts';
import { appendBytes, Journal, removeJournals } from '../journal/journal.ts';
import type { StoreBatch } from '../store.ts';
import { diskFailed, diskFull, volumeEnded } from '../volume-errors.ts';
import { wasOutOfSpace } from './disk-errors.ts';
import type { Environment } from './environment.ts';
import type { LmdbStore, Taken } from './lmdb-store.ts';
import { FENCE_KEY, VOLUME_KEY, volumeRecord } from './record.ts';
import { VolumeFiles } from './volume-files.ts';

/** The journal is created after this many flushes, so that a briefly used volume does not need one. */
const FLUSHES_BEFORE_JOURNAL = 8;

export interface CommitParts {
  readonly path: string;
  readonly owner: string;
  readonly environment: Environment;
  /** The epoch of this opening. Once a newer epoch is stored, this opening's transactions have no effect. */
  readonly epoch: number;
}

export class Commits {
  private readonly parts: CommitParts;
  private readonly files: VolumeFiles;
  /** The sequence number of the last batch written. */
  private sequence = 0;
  /** Batches that are not durable yet. */
  private batches: JournalBatch[] = [];
  /** Stores with batches that are not in LMDB yet. `dirtyBytes` is the size of those batches. */
  private dirty = new Set<LmdbStore>();
  private dirtyBytes = 0;
  private flushes = 0;
  private making: Promise<void> | undefined;
  private isMaking = false;
  private journal: Journal | undefined;
  /** Whether the last checkpoint refers to the journal. Until it does, recovery would not read the journal. */
  private isJournalLinked = false;
  private checkpointing: Promise<void> | undefined;
  /** The sequence number of the last batch in LMDB. */
  private checkpointed = 0;
  private failure: unknown;

  constructor(parts: CommitParts) {
    this.parts = parts;
    this.files = new VolumeFiles(parts.path, parts.epoch);
  }

  get hasMore(): boolean {
    return this.batches.length > 0;
  }

  /** Queues a batch that has been applied in memory. @param act Set if the store was created or dropped. */
  add(store: LmdbStore, batch: StoreBatch, act?: Pick<JournalBatch, 'create' | 'drop'>): void {
    const added: JournalBatch = { store: store.id, batch, ...act };
    this.batches.push(added);
    this.noteDirty(store, added);
  }

  /** Includes a batch replayed from an earlier opening's journal in the next checkpoint. */
  addFound(store: LmdbStore, found: JournalBatch): void {
    this.noteDirty(store, found);
  }

  /**
   * Makes all added batches durable. Calls must not overlap.
   *
   * @throws TROUPE_STORAGE_FULL, which loses nothing and can be retried.
   * @throws TROUPE_STORAGE_FAILED or TROUPE_STORAGE_REVOKED, which are permanent.
   */
  async flush(): Promise<void> {
    const { batches } = this;
    const last = this.sequence;
    this.batches = [];
    try {
      this.checkFailure();
      const appended = this.append(batches, last);
      // Check for removed files while the append is in flight.
      const missing = this.files.missing(this.journal !== undefined);
      if (++this.flushes === FLUSHES_BEFORE_JOURNAL && missing === 'nothing') void this.prepare();
      if (!(await appended)) await this.checkpointInstead();
      if (missing === 'journal') await this.leaveJournal();
      if (missing !== 'nothing') throw this.failed(misplaced(this.parts.path));
    } catch (error) {
      this.batches = batches.concat(this.batches);
      throw error;
    }
  }

  /**
   * Writes all added batches to LMDB. If a checkpoint is in progress, waits for it and also includes batches added
   * meanwhile.
   */
  checkpoint(): Promise<void> {
    const before = this.checkpointing;
    const own = before === undefined ? this.commit() : before.catch(() => {}).then(() => this.commit());
    const done = own.finally(() => {
      if (this.checkpointing === done) this.checkpointing = undefined;
    });
    this.checkpointing = done;
    return done;
  }

  /** Creates the journal. Only the first call makes an attempt. */
  prepare(): Promise<void> {
    this.making ??= this.make();
    return this.making;
  }

  /**
   * Writes a final checkpoint and removes the journal. If that fails, the journal stays for the next opening to replay.
   */
  async finish(): Promise<void> {
    await this.making;
    await this.checkpointing?.catch(() => {});
    const { journal } = this;
    this.journal = undefined;
    if (journal === undefined) return;
    journal.close();
    if (this.failure !== undefined) return;
    try {
      if (this.isJournalLinked) await this.checkpoint();
      // Another volume may have been moved to this path. Leave its journal alone.
      if (this.files.missing(false) === 'nothing') removeJournals(this.parts.path, this.parts.epoch + 1);
    } catch {
      // Keep the journal, which holds the batches that LMDB lacks.
    }
  }

  private async make(): Promise<void> {
    const { path, epoch } = this.parts;
    this.isMaking = true;
    try {
      this.journal = await Journal.make(path, epoch);
    } catch (error) {
      if (!(await wasOutOfSpace(error, path, 0))) this.failed(diskFailed(path, error));
    } finally {
      this.isMaking = false;
    }
  }

  private noteDirty(store: LmdbStore, batch: JournalBatch): void {
    this.sequence++;
    this.dirty.add(store);
    this.dirtyBytes += batchBytes(batch);
  }

  /** Appends to the journal. Returns false if the caller must use a checkpoint instead. */
  private async append(batches: readonly JournalBatch[], last: number): Promise<boolean> {
    const { journal } = this;
    const bytes = appendBytes(batches);
    if (journal === undefined || !this.isJournalLinked || bytes === undefined) return false;
    if (!journal.hasRoom(bytes)) await this.rotate(journal);
    try {
      await journal.append(batches, last - batches.length + 1, bytes);
    } catch (error) {
      // A copy-on-write file system can run out of space here. No record may follow a torn one, so abandon the journal.
      if (!(await wasOutOfSpace(error, this.parts.path, 0))) throw this.failed(diskFailed(this.parts.path, error));
      journal.close();
      this.journal = undefined;
      return false;
    }
    if (journal.isTaken()) throw this.failed(volumeEnded(this.parts.path, 'TROUPE_STORAGE_REVOKED'));
    return true;
  }

  /** Switches to the other journal file once a checkpoint covers it, then schedules a checkpoint for the full file. */
  private async rotate(journal: Journal): Promise<void> {
    if (this.checkpointed < journal.rotatesAfter) await (this.checkpointing ?? this.checkpoint());
    if (this.checkpointed < journal.rotatesAfter) await this.checkpoint();
    journal.rotate(this.checkpointed);
    // Deferred so that the pending append goes first. A full disk resurfaces at the next rotation, and any other
    // failure at the next flush.
    setImmediate(() => {
      if (this.journal === journal && this.checkpointed < journal.rotatesAfter) this.checkpoint().catch(() => {});
    });
  }

  /**
   * Abandons the journal. Its batches are still in memory, so a checkpoint saves them and drops the reference to it.
   */
  private async leaveJournal(): Promise<void> {
    this.journal?.close();
    this.journal = undefined;
    await this.checkpoint();
  }

  /** Retries if a journal was being created, because that may have temporarily used the last free space. */
  private async checkpointInstead(): Promise<void> {
    const { isMaking } = this;
    try {
      await this.checkpoint();
    } catch (error) {
      if (!isMaking || this.failure !== undefined) throw error;
      await this.making;
      await this.checkpoint();
    }
  }

  private async commit(): Promise<void> {
    this.checkFailure();
    const { sequence, dirty: stores, dirtyBytes: bytes, journal } = this;
    const { environment, epoch, owner, path } = this.parts;
    this.dirty = new Set();
    this.dirtyBytes = 0;
    let taken: Taken[] = [];
    try {
      const isOurs = await environment.commitIf(FENCE_KEY, epoch, (out) => {
        taken = Array.from(stores, (store) => store.collect(out)).filter((each) => each !== null);
        const mark = journal === undefined ? null : { epoch, sequence, life: journal.life.toString('hex') };
        out.put(VOLUME_KEY, volumeRecord(owner, mark));
      });
      if (!isOurs) throw this.failed(volumeEnded(path, 'TROUPE_STORAGE_REVOKED'));
    } catch (error) {
      if (this.failure !== undefined) throw this.failure;
      const cause = await reasonOf(error);
      if (!(await wasOutOfSpace(cause, path, bytes))) throw this.failed(diskFailed(path, cause));
      // A transaction that ran out of space changed nothing, so its changes can be written again later.
      for (const each of taken) each.store.giveBack(each);
      for (const store of stores) this.dirty.add(store);
      this.dirtyBytes += bytes;
      throw diskFull(path, cause);
    }
    try {
      await environment.flushCommits();
    } catch (error) {
      // The transaction is already visible, so this cannot be retried even if the disk is full.
      throw this.failed(diskFailed(path, error));
    }
    for (const each of taken) each.store.settle(each);
    assert(sequence >= this.checkpointed, 'checkpoints to commit in order');
    this.checkpointed = sequence;
    this.isJournalLinked = journal !== undefined;
  }

  /** Records a permanent failure and returns the first one. */
  private failed(error: unknown): unknown {
    this.failure ??= error;
    return this.failure;
  }

  private checkFailure(): void {
    if (this.failure !== undefined) throw this.failure;
  }
}

export function misplaced(path: string): Error {
  return diskFailed(path, 'its files were removed or moved while it was open');
}

/** Unwraps LMDB's error, which lmdb-js puts in the `commitError` promise of its own error. */
export async function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { commitError?: Promise<unknown> };
  if (commitError === undefined) return error;
  return commitError.then(
    () => error,
    (reason: unknown) => reason,
  );
}
