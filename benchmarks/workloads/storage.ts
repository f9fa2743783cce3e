import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import path from 'node:path';
import { type Bench, timed } from '../harness/outcome.ts';
import { cost, rate, type Workload } from './workload.ts';

export const ENTRY_BYTES = 64;
/** Entries per read, as when a leader catches up a lagging follower. */
export const READ_ENTRIES = 256;
/** The size of the log in the read and open workloads. */
export const LOG_ENTRIES = 1_000_000;
/** Entries per flush while that log is written. */
export const LOG_FLUSH_ENTRIES = 1_000;

function append(outstanding: number, count: number): Workload {
  const name = `append-${outstanding}`;
  return {
    name,
    about: `Appends entries of ${ENTRY_BYTES} bytes with ${outstanding} in flight, each acknowledged once it is on disk.`,
    results: [rate(name, 'entries/s')],
    count,
    // The ratio to this limit is the share of the time that the disk accounts for.
    limit: 'limit:synced-write',
  };
}

/** A durable log on the disk of the working directory. */
export const STORAGE: readonly Workload[] = [
  append(1, 20_000),
  append(64, 200_000),
  append(256, 500_000),
  {
    name: 'read',
    about: `Reads a log of ${LOG_ENTRIES} entries from the page cache sequentially, ${READ_ENTRIES} entries at a time.`,
    results: [rate('read', 'entries/s')],
    count: LOG_ENTRIES,
    limit: 'limit:fdatasync-log',
  },
  {
    name: 'open-1m',
    about: `Opens a log of ${LOG_ENTRIES} entries that is in the page cache.`,
    results: [cost('open-1m', 'ms')],
    count: 1,
    fixed: true,
  },
];

export interface DurableLog {
  /** Returns the number of entries that the log reports. */
  count(): number;
  append(entry: Uint8Array): Promise<unknown>;
  close(): Promise<void> | void;
}

const FOLDER = path.join(import.meta.dirname, '../../tmp');

/** Creates a directory on the repository's disk, because the system's temporary directory may be in memory. */
export function scratch(): { readonly folder: string; remove(): void } {
  mkdirSync(FOLDER, { recursive: true });
  const folder = mkdtempSync(path.join(FOLDER, 'storage-'));
  return { folder, remove: () => rmSync(folder, { recursive: true, force: true }) };
}

/** Builds the append workloads from a subject's function for creating an empty log. */
export function appendWorkloads(open: (folder: string) => DurableLog | Promise<DurableLog>) {
  return Object.fromEntries(
    [1, 64, 256].map((outstanding) => [
      `append-${outstanding}`,
      async (): Promise<Bench> => {
        const { folder, remove } = scratch();
        const log = await open(folder);
        return {
          run(count) {
            const before = log.count();
            return timed(
              count,
              () => appendAll(log, count, outstanding),
              () => log.count() - before,
            );
          },
          async close() {
            await log.close();
            remove();
          },
        };
      },
    ]),
  );
}

async function appendAll(log: DurableLog, count: number, outstanding: number): Promise<void> {
  let begun = 0;
  const client = async () => {
    while (begun < count) await log.append(entryAt(begun++));
  };
  await Promise.all(Array.from({ length: outstanding }, client));
}

export function entryAt(index: number): Buffer {
  const entry = Buffer.alloc(ENTRY_BYTES);
  entry.writeUInt32LE(index);
  return entry;
}

/**
 * Reads a log sequentially and counts the correct entries.
 *
 * @param read Returns `count` entries, starting at the zero-based index `from`.
 */
export function readRun(read: (from: number, count: number) => readonly Uint8Array[]): Bench['run'] {
  return (count) => {
    let right = 0;
    return timed(
      count,
      () => {
        for (let from = 0; from < count; from += READ_ENTRIES) {
          const length = Math.min(READ_ENTRIES, count - from);
          const entries = read(from, length);
          for (let at = 0; at < length; at++) {
            const entry = entries[at] as Uint8Array;
            const index = (entry[0] ?? 0) | ((entry[1] ?? 0) << 8) | ((entry[2] ?? 0) << 16);
            if (entry.length === ENTRY_BYTES && index === from + at) right++;
          }
        }
      },
      () => right,
    );
  };
}
