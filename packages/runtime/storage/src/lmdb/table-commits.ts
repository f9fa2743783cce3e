/**
 * Makes the commits of a table durable. A commit is normally one append to a journal, as in a volume. Its rows stay in
 * memory until a checkpoint writes them to LMDB in the background, so a row or a page that changes often is written once.
 *
 * A commit goes straight to LMDB if it is large, if the table has had few commits since it was opened, or if the disk has
 * no space for a journal.
 */

import { assert } from '@troupe/protocol';
import { appendBytes, Journal, removeJournals } from '../journal/journal.ts';
import { takeJournal } from '../journal/read-journal.ts';
import { diskFailed, diskFull, volumeEnded } from '../volume-errors.ts';
import { type CommitParts, misplaced, reasonOf } from './commits.ts';
import { wasOutOfSpace } from './disk-errors.ts';
import { FENCE_KEY, type JournalMark, seal } from './record.ts';
import { TableRows } from './table-rows.ts';
import { VolumeFiles } from './volume-files.ts';

/** A table has the second format only while it refers to a journal, which a reader of the first would ignore. */
export const TableFormat = { Complete: 1, Journaled: 2 } as const;
export const HEADER_KEY: Buffer = Buffer.from([1]);
/** The journal is created after this many commits, so that a briefly used table does not need one. */
const COMMITS_BEFORE_JOURNAL = 32;
const JOURNALED_BYTES_MAX = 2 ** 20;
/** A checkpoint begins at `start` rows, which limits how long it blocks the thread. From `max`, commits wait for it. */
const CHECKPOINT_ROWS = { start: 4_096, max: 16_384 } as const;

export function headerRecord(owner: string, journal?: JournalMark): Buffer {
  const table = journal === undefined ? TableFormat.Complete : TableFormat.Journaled;
  return seal(HEADER_KEY, Buffer.from(JSON.stringify({ table, owner, journal })));
}

export class TableCommits {
  /** The durable changes that LMDB may lack. */
  readonly rows: TableRows = new TableRows();
  /** The error that has made the table unusable. */
  failure: unknown = undefined;
  private readonly parts: CommitParts;
  private readonly files: VolumeFiles;
  private commits = 0;
  /** The sequence numbers of the last commit in the journal, and of the last one in LMDB. */
  private sequence = 0;
  private checkpointed = 0;
  private journal: Journal | undefined = undefined;
  /** Whether LMDB refers to a journal. Until it does, recovery would not read the journal. */
  private isLinked = false;
  private checkpointing: Promise<void> | undefined = undefined;

  constructor(parts: CommitParts) {
    this.parts = parts;
    this.files = new VolumeFiles(parts.path, parts.epoch);
  }

  /** Replays the journal of an earlier opening into LMDB. `recover.ts` explains why that opening may still be running. */
  async recover(mark: JournalMark, validate: (key: Buffer) => void): Promise<void> {
    const found = new TableRows();
    for (const { batch } of takeJournal(this.parts.path, mark))
      for (const entry of batch.append?.entries ?? []) found.add(entry as Buffer, 0);
    found.writeTo({ put: validate, remove: validate });
    await this.transact(found);
  }

  /** Commits a result of `encodeRows`. Calls must not overlap. @throws as `Table.commit` does */
  async commit(bytes: Buffer): Promise<void> {
    if (++this.commits === COMMITS_BEFORE_JOURNAL) await this.makeJournal();
    if (!(await this.append(bytes))) {
      // Older changes in memory would hide these from reads.
      await this.checkpoint();
      const rows = new TableRows();
      rows.add(bytes, 0);
      await this.transact(rows);
    }
    const missing = this.files.missing(this.journal !== undefined);
    if (missing === 'journal') await this.leaveJournal().catch(() => {});
    if (missing !== 'nothing') throw (this.failure ??= misplaced(this.parts.path));
  }

  /** Writes a final checkpoint and removes the journal. If that fails, the journal stays for the next opening to replay. */
  async finish(): Promise<void> {
    if (this.journal === undefined && !this.isLinked) return;
    try {
      await this.leaveJournal();
      // Another table may have been moved to this path. Leave its journal alone.
      if (this.files.missing(false) === 'nothing') removeJournals(this.parts.path, this.parts.epoch + 1);
    } catch {
      // Keep the journal, which holds the commits that LMDB lacks.
    }
  }

  private async makeJournal(): Promise<void> {
    const { path, epoch } = this.parts;
    if (this.files.missing(false) !== 'nothing') return;
    try {
      this.journal = await Journal.make(path, epoch);
    } catch (error) {
      if (!(await wasOutOfSpace(error, path, 0))) throw (this.failure ??= diskFailed(path, error));
    }
  }

  /** Appends to the journal. Returns false if the caller must write to LMDB instead. */
  private async append(bytes: Buffer): Promise<boolean> {
    const { journal, rows } = this;
    const { path } = this.parts;
    if (journal === undefined || !this.isLinked || bytes.length > JOURNALED_BYTES_MAX) return false;
    const batches = [{ store: 0, batch: { append: { from: 0, entries: [bytes] } } }];
    const size = appendBytes(batches) as number;
    const isFull = !journal.hasRoom(size);
    const mustWait = (): boolean =>
      rows.size >= CHECKPOINT_ROWS.max || (isFull && this.checkpointed < journal.rotatesAfter);
    while (mustWait()) await this.startCheckpoint();
    if (isFull) journal.rotate(this.checkpointed);
    const appended = journal.append(batches, this.sequence + 1, size);
    // A full disk resurfaces when a commit has to wait, and any other failure at the next commit.
    if (isFull || rows.size >= CHECKPOINT_ROWS.start) this.startCheckpoint().catch(() => {});
    try {
      await appended;
    } catch (error) {
      // A copy-on-write file system can run out of space here. No record may follow a torn one, so abandon the journal.
      if (!(await wasOutOfSpace(error, path, 0))) throw (this.failure ??= diskFailed(path, error));
      await this.leaveJournal();
      return false;
    }
    if (journal.isTaken()) throw (this.failure ??= volumeEnded(path, 'TROUPE_STORAGE_REVOKED'));
    rows.add(bytes, ++this.sequence);
    return true;
  }

  /** Closes the journal, and writes its rows to LMDB together with a header that no longer refers to it. */
  private async leaveJournal(): Promise<void> {
    this.journal?.close();
    this.journal = undefined;
    await this.checkpointing?.catch(() => {});
    await this.startCheckpoint();
  }

  /** Resolves when LMDB has all rows. */
  private async checkpoint(): Promise<void> {
    while (this.checkpointing !== undefined || this.rows.size > 0) await this.startCheckpoint();
  }

  /** Returns the checkpoint in progress, or starts one. */
  private startCheckpoint(): Promise<void> {
    return (this.checkpointing ??= this.transact(this.rows).finally(() => (this.checkpointing = undefined)));
  }

  /** Writes rows to LMDB. They must include all that are in memory. Calls must not overlap. */
  private async transact(rows: TableRows): Promise<void> {
    if (this.failure !== undefined) throw this.failure;
    const { environment, epoch, owner, path } = this.parts;
    const { sequence, journal } = this;
    const mark = journal && { epoch, sequence, life: journal.life.toString('hex') };
    let bytes = 0;
    let isOurs: boolean;
    try {
      isOurs = await environment.commitIf(FENCE_KEY, epoch, (out) => {
        bytes = rows.writeTo(out);
        out.put(HEADER_KEY, headerRecord(owner, mark));
      });
    } catch (error) {
      const cause = await reasonOf(error);
      if (await wasOutOfSpace(cause, path, bytes)) throw diskFull(path, cause);
      throw (this.failure ??= diskFailed(path, cause));
    }
    if (!isOurs) throw (this.failure ??= volumeEnded(path, 'TROUPE_STORAGE_REVOKED'));
    await environment.flushCommits().catch((error: unknown) => {
      throw (this.failure ??= diskFailed(path, error));
    });
    this.rows.dropUpTo(sequence);
    assert(sequence >= this.checkpointed, 'checkpoints to commit in order');
    this.checkpointed = sequence;
    this.isLinked = mark !== undefined;
  }
}
