/**
 * Reads the batches that a journal holds beyond the checkpoint.
 *
 * The writer appends a record only after the previous one is durable. An intact record therefore proves that all
 * earlier records were durable, and a gap before it is corruption. Invalid data after the last intact record is treated
 * as a torn append, which was never acknowledged. An acknowledged last record that was damaged later looks the same, so
 * that case cannot be detected.
 */

import type { JournalMark } from '../lmdb/record.ts';
import { corrupt } from '../volume-errors.ts';
import type { JournalBatch } from './batch-codec.ts';
import { JOURNAL_FILES, journalPath } from './journal.ts';
import { RECORDS_AT, readJournalFile, takeFile } from './journal-file.ts';
import { intactRecords, type JournalRecord } from './journal-record.ts';

/** Sets the takeover flag, which stops a writer in another thread, then reads the journal. @throws TROUPE_STORAGE_CORRUPT */
export function takeJournal(directory: string, mark: JournalMark): JournalBatch[] {
  try {
    for (const file of JOURNAL_FILES) takeFile(journalPath(directory, mark.epoch, file));
    return readJournal(directory, mark);
  } catch (error) {
    const { code, path } = error as { code?: string; path?: string };
    if (code === 'ENOENT') throw corrupt(directory, `no journal ${path}, which the volume refers to`);
    throw error;
  }
}

/** Returns the batches after the checkpoint, in order. @throws TROUPE_STORAGE_CORRUPT */
export function readJournal(directory: string, mark: JournalMark): JournalBatch[] {
  const { epoch, sequence } = mark;
  const records: JournalRecord[] = [];
  for (const number of JOURNAL_FILES) {
    const path = journalPath(directory, epoch, number);
    const file = readJournalFile(path, mark);
    if (typeof file === 'string') throw corrupt(directory, `${file} in ${path}`);
    for (const record of intactRecords(file.bytes, RECORDS_AT, file.life))
      if (record.last > sequence) records.push(record);
  }
  records.sort((a, b) => a.first - b.first);
  const batches: JournalBatch[] = [];
  let next = sequence + 1;
  for (const record of records) {
    if (record.first > next)
      throw corrupt(
        directory,
        `a journal without the batches ${next} to ${record.first - 1} of epoch ${epoch}, though ${record.first} to ${record.last} are there`,
      );
    for (const batch of record.batches().slice(next - record.first)) batches.push(batch);
    next = record.last + 1;
  }
  return batches;
}
