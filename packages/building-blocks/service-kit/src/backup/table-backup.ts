/** Copies a table as it was at one moment, while commits continue, and creates a table from such a copy. */
import { currentProcess, type Table, type TableChange } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import { pack, unpack } from 'msgpackr';
import type { BackupPage } from './backup-format.ts';
import { type BackupRun, PAGE_BYTES } from './backup-run.ts';
import type { OpenBackup } from './restore.ts';

/** The part of a backup that holds the rows of a table. */
export const ROWS = 'rows';
const FIRST = Uint8Array.of(0);
/** Tables that are backed up have no key that starts with this byte. */
const END = Uint8Array.of(0xff);
const KEYS_PER_READ = threshold('service-kit.table-backup.keysPerRead', 256, [1, 2, 5]);
const PAGE_GROWTH = 1.1;

type Row = readonly [key: Uint8Array, value: Uint8Array];

interface Copy {
  /** The keys below this one have been copied. */
  next: Uint8Array;
  /** The rows that were changed before they were copied, with their values at the start of the copy. */
  readonly former: Map<string, TableChange>;
}

const nameOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

/** A table that keeps the former value of each changed row until the copies in progress have read it. */
export class CopyableTable implements Table {
  readonly #table: Table;
  readonly #copies = new Set<Copy>();
  #committing: Promise<void> | undefined;

  constructor(table: Table) {
    this.#table = table;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#table.get(key);
  }

  range(start: Uint8Array, end: Uint8Array, limit: number): Row[] {
    return this.#table.range(start, end, limit);
  }

  keys(start: Uint8Array, end: Uint8Array, limit: number, reverse?: boolean): Uint8Array[] {
    return this.#table.keys(start, end, limit, reverse);
  }

  commit(changes: readonly TableChange[]): Promise<void> {
    for (const copy of this.#copies) for (const [key] of changes) this.keepFormerValue(copy, key);
    return (this.#committing = this.#table.commit(changes));
  }

  close(): Promise<void> {
    return this.#table.close();
  }

  /** Yields the rows as they are after the commit in progress. */
  async *pages(run: BackupRun): AsyncGenerator<BackupPage, void> {
    const copy: Copy = { next: FIRST, former: new Map() };
    this.#copies.add(copy);
    try {
      await this.#committing?.catch(() => {});
      // A simulated table is small. Its pages start small too, so that commits fall between them.
      let pageBytes = currentProcess() === undefined ? PAGE_BYTES : 1;
      for (const rows = this.#rows(copy); ; await run.lifetime.host.nextTurn()) {
        run.mustContinue();
        const page = nextPage(rows, pageBytes);
        pageBytes = Math.min(PAGE_BYTES, pageBytes * PAGE_GROWTH);
        if (page.length === 0) return;
        const bytes = pack(page);
        run.copied(bytes.length);
        yield [ROWS, bytes];
      }
    } finally {
      this.#copies.delete(copy);
    }
  }

  private keepFormerValue({ next, former }: Copy, key: Uint8Array): void {
    if (Buffer.compare(key, next) >= 0 && !former.has(nameOf(key))) former.set(nameOf(key), [key, this.get(key)]);
  }

  *#rows(copy: Copy): Generator<Row, void> {
    for (let keys: Uint8Array[]; (keys = this.keys(copy.next, END, KEYS_PER_READ.value)).length > 0;)
      for (const key of keys) {
        const value = copy.former.has(nameOf(key)) ? undefined : this.get(key);
        copy.next = Buffer.concat([key, FIRST]);
        if (value !== undefined) yield [key, value];
      }
    copy.next = END;
    for (const [key, value] of copy.former.values()) if (value !== undefined) yield [key, value];
  }
}

function nextPage(rows: Iterator<Row, void>, pageBytes: number): Row[] {
  const page: Row[] = [];
  for (let bytes = 0; bytes < pageBytes;) {
    const { done, value: row } = rows.next();
    if (done === true) break;
    page.push(row);
    bytes += row[0].length + row[1].length;
  }
  return page;
}

/** Commits the rows of a backup to a table. */
export async function fillTable(table: Pick<Table, 'commit'>, backup: OpenBackup): Promise<void> {
  for await (const page of backup.pages(ROWS)) await table.commit(unpack(page) as Row[]);
}
