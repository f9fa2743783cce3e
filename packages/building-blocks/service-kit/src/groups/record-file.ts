/** The file `group.json` in a member's store, which holds its record of the group. */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Disk } from '@troupe/actors';
import { readText, writeDurably } from '../volumes/durable-file.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { readOrigin } from '../volumes/origin.ts';
import { type GroupRecord, NO_HISTORY } from './group-record.ts';

/** The name of the file in a store. */
export const RECORD_FILE = 'group.json';
const VERSION = 1;

/** An `unreadable` file is damaged, has another version, or belongs to another member. It is evidence of nothing. */
type Content = GroupRecord | 'absent' | 'unreadable';

export class RecordFile {
  readonly location: StoreLocation;
  readonly origin: string | undefined;
  readonly #disk: Disk;
  #content: Content;
  /** The content of a write that has failed, and may have reached the disk anyway. */
  #attempted: Content | undefined;
  #writing: Promise<unknown> = Promise.resolve();

  private constructor(disk: Disk, location: StoreLocation, origin: string | undefined, content: Content) {
    this.#disk = disk;
    this.location = location;
    this.origin = origin;
    this.#content = content;
  }

  /** Never rejects. The member reports a failing disk when it opens its store. */
  static async open(disk: Disk, location: StoreLocation): Promise<RecordFile> {
    const content = await read(disk, location).catch(() => 'unreadable' as const);
    return new RecordFile(disk, location, await readOrigin(location, disk), content);
  }

  /** The record as it was read or durably written. A store of an earlier release has an empty one. */
  get record(): GroupRecord {
    if (typeof this.#content !== 'string') return this.#content;
    return { owner: ownerOf(this.location), ...NO_HISTORY, progress: [], intents: [] };
  }

  get isUnreadable(): boolean {
    return this.#content === 'unreadable';
  }

  /** Whether `record` shows the age of a store. Without a record and an origin, there may be no store at all. */
  get isComparable(): boolean {
    return this.#content === 'absent' ? this.origin !== undefined : !this.isUnreadable;
  }

  /**
   * Changes the record durably, after all earlier changes. It writes nothing if the store has been moved away, or if
   * another instance has taken it over.
   *
   * @throws (rejects) TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
   */
  update(change: (record: GroupRecord) => Partial<GroupRecord>): Promise<void> {
    const writing = this.#writing.then(() => this.#write({ ...this.record, ...change(this.record) }));
    this.#writing = writing.catch(() => {});
    return writing;
  }

  async #write(record: GroupRecord): Promise<void> {
    if (JSON.stringify(record) === JSON.stringify(this.record)) return;
    const found = await read(this.#disk, this.location);
    if (typeof found === 'string') {
      if (!(await this.#disk.exists(this.location.path))) return;
    } else if (!this.isUnreadable && ![this.#content, this.#attempted].some((own) => isSameRun(found, own))) return;
    this.#attempted = record;
    const text = JSON.stringify({ version: VERSION, crc: crc32(JSON.stringify(record)), record });
    await writeDurably(this.#disk, join(this.location.path, RECORD_FILE), `${text}\n`);
    this.#content = record;
  }
}

const ownerOf = ({ cluster, self }: StoreLocation): string => `${cluster}/${self}`;

const isSameRun = ({ runs }: GroupRecord, other: Content | undefined): boolean =>
  typeof other === 'object' && runs.at(-1)?.run === other.runs.at(-1)?.run;

async function read(disk: Disk, location: StoreLocation): Promise<Content> {
  const text = await readText(disk, join(location.path, RECORD_FILE));
  if (text === undefined) return 'absent';
  try {
    const { version, crc, record } = JSON.parse(text);
    const isValid = version === VERSION && crc === crc32(JSON.stringify(record)) && record.owner === ownerOf(location);
    return isValid ? record : 'unreadable';
  } catch {
    return 'unreadable';
  }
}
