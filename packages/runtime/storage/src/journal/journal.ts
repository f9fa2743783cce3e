/**
 * The write-ahead journal of one opening of a volume: two files, used alternately. A file is overwritten only after a
 * checkpoint contains all of its batches.
 *
 * Each opening creates its own files, named by its epoch, and never appends to those of another. A write that a
 * terminated thread left in the thread pool therefore lands in a file that is no longer read.
 */

import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { assert } from '@troupe/protocol';
import { syncDirectory } from '../sync-path.ts';
import type { JournalBatch } from './batch-codec.ts';
import { JournalFile, RECORD_BYTES_MAX } from './journal-file.ts';
import { LIFE_BYTES, recordBytes, writeRecord } from './journal-record.ts';

export const JOURNAL_FILES: readonly number[] = [0, 1];
const NAME = /^journal-(\d+)-[01]$/;
/** Appends up to this size reuse one buffer. Larger ones allocate their own. */
const BUFFER_BYTES = 256 * 1024;

export function journalPath(directory: string, epoch: number, file: number): string {
  return join(directory, `journal-${epoch}-${file}`);
}

export class Journal {
  /** The random id of this journal, stored in its file headers and records. */
  readonly life: Buffer;
  private readonly buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  private current: JournalFile;
  private other: JournalFile;

  /** Creates both files durably. */
  static async make(directory: string, epoch: number): Promise<Journal> {
    const life = randomBytes(LIFE_BYTES);
    const files: JournalFile[] = [];
    try {
      for (const file of JOURNAL_FILES)
        files.push(await JournalFile.make(journalPath(directory, epoch, file), epoch, life));
      await syncDirectory(directory);
    } catch (error) {
      for (const file of files) file.close();
      removeJournals(directory, epoch + 1);
      throw error;
    }
    return new Journal(life, files as [JournalFile, JournalFile]);
  }

  private constructor(life: Buffer, [current, other]: [JournalFile, JournalFile]) {
    this.life = life;
    this.current = current;
    this.other = other;
  }

  hasRoom(bytes: number): boolean {
    return this.current.hasRoom(bytes);
  }

  /** The sequence number that a checkpoint must reach before `rotate` may reuse the other file. */
  get rotatesAfter(): number {
    return this.other.last;
  }

  /** @param checkpointed The sequence number of the last batch in a checkpoint. */
  rotate(checkpointed: number): void {
    assert(checkpointed >= this.rotatesAfter, 'a checkpoint to cover a journal file before it is overwritten');
    [this.current, this.other] = [this.other, this.current];
    this.current.restart();
  }

  /**
   * Appends batches and resolves when they are durable. The caller checks `hasRoom` first, and calls must not overlap.
   */
  append(batches: readonly JournalBatch[], first: number, bytes: number): Promise<void> {
    assert(this.hasRoom(bytes), 'a record to fit in the current journal file');
    assert(first > Math.max(this.current.last, this.other.last), 'the sequence numbers of a journal to increase');
    const buffer = bytes <= BUFFER_BYTES ? this.buffer : Buffer.allocUnsafeSlow(bytes);
    const end = writeRecord(buffer, this.life, first, batches);
    assert(end <= bytes, 'a journal record to fit its computed size');
    return this.current.append(buffer.subarray(0, end), first + batches.length - 1);
  }

  /** Whether another opening has taken over the journal. If so, it may have missed the last append. */
  isTaken(): boolean {
    return this.current.isTaken();
  }

  close(): void {
    this.current.close();
    this.other.close();
  }
}

/** Returns the size of the record for these batches, or undefined if it does not fit in a file. */
export function appendBytes(batches: readonly JournalBatch[]): number | undefined {
  const bytes = recordBytes(batches);
  return bytes <= RECORD_BYTES_MAX ? bytes : undefined;
}

export function isJournal(name: string): boolean {
  return NAME.test(name);
}

/** Returns the highest epoch that has a journal in the directory, or 0 if there is none. */
export function lastJournal(directory: string): number {
  return Math.max(0, ...readdirSync(directory).map((name) => Number(NAME.exec(name)?.[1] ?? 0)));
}

/** Removes the journals of all epochs below `before`. */
export function removeJournals(directory: string, before: number): void {
  for (const name of readdirSync(directory)) {
    const epoch = NAME.exec(name)?.[1];
    if (epoch !== undefined && Number(epoch) < before) rmSync(join(directory, name), { force: true });
  }
}
