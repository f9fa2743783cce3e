/**
 * An entity's saved events. Each is an item under a reserved key, so it is saved, erased and backed up with the collection.
 *
 * The last event also records where the log begins. The entity's record has no field for the log, because release 0.2
 * would drop it. Each event names the tag of its predecessor, so a read proves that it continues the reader's cursor.
 */

import { threshold } from '@troupe/protocol/internal';
import { type Item, itemSize } from '../store/entity-store.ts';
import type { Collection, StoredItems } from './collection.ts';
import { type Cursor, START } from './cursor.ts';
import { RESERVED, WRITE_BYTES_MAX } from './items.ts';
import { pack, unpack } from './record.ts';
import { tooLarge } from './values.ts';

/** The keys of events follow those of set-aside messages. */
export const EVENT_KEYS = { start: `${RESERVED}~e`, end: `${RESERVED}~f` } as const;
const FORMAT = 1;
/** The size of a read, and of the latest events that stay in memory while the entity has readers. */
const PAGE = { limit: threshold('entity.event-log.pageLimit', 256, [1, 2, 5]), bytes: 2 ** 18 } as const;
/** After `keep` was lowered, a handler deletes at most this many events more than it appends. */
const TRIM_MAX = threshold('entity.event-log.trimMax', 1_024, [1, 2, 5]);
/** The bytes that an event adds to a save besides its value: its key and row, and the deletion of an older event. */
const EVENT_OVERHEAD = 2 * itemSize(keyOf(0), undefined) + 48;

export interface LogEntry extends Cursor {
  readonly previousTag: number;
  readonly value: Uint8Array;
}

/** The last event of a log. */
export interface Head extends Cursor {
  /** The position of the oldest event. */
  readonly first: number;
  /** How often this activation had erased the log. */
  readonly erasures: number;
}

/** It begins like the row of a set-aside message, because release 0.2 takes every reserved key for one. */
type Row = readonly [
  from: '',
  kind: '#event',
  value: Uint8Array,
  format: number,
  tag: number,
  previousTag: number,
  first: number,
];

const EMPTY: Head = { ...START, first: 1, erasures: 0 };

/** The events of one handler, which reach the log if it succeeds. */
export class PendingEvents {
  readonly entries: LogEntry[] = [];
  private readonly head: Cursor;
  private readonly tag: number;
  private bytes = 0;

  constructor(head: Cursor, tag: number) {
    this.head = head;
    this.tag = tag;
  }

  /** @throws TROUPE_ENTITY_TOO_LARGE */
  add(value: Uint8Array): Cursor {
    const bytes = this.bytes + EVENT_OVERHEAD + value.length;
    if (bytes > WRITE_BYTES_MAX) throw tooLarge('the events that one handler appends to the log', WRITE_BYTES_MAX);
    const previous = this.entries.at(-1) ?? this.head;
    const entry = { position: previous.position + 1, tag: this.tag, previousTag: previous.tag, value };
    this.bytes = bytes;
    this.entries.push(entry);
    return entry;
  }
}

export class EventLog {
  /** The log as the finished handlers have left it. */
  committed: Head = EMPTY;
  /** The log that is known to be durable. Readers see nothing beyond it. */
  saved: Head = EMPTY;
  private saving = EMPTY;
  /** Consecutive events up to `committed`, so that readers that keep up do not read the store. */
  private recent: LogEntry[] = [];
  private recentBytes = 0;
  private readonly keep: number;
  private readonly collection: Collection;
  private readonly stored: StoredItems;

  constructor(keep: number, collection: Collection, stored: StoredItems) {
    this.keep = keep;
    this.collection = collection;
    this.stored = stored;
  }

  async load(): Promise<void> {
    const [last] = await this.stored.list({ ...EVENT_KEYS, ...PAGE, limit: 1, reverse: true });
    if (last === undefined) return;
    const { position, tag, first } = decodeEntry(last);
    this.committed = this.saving = this.saved = { position, tag, first, erasures: 0 };
  }

  /** Appends a handler's events, at least one, and deletes the oldest beyond the limit. */
  commit({ entries }: PendingEvents, hasReaders: boolean): void {
    const { collection, committed } = this;
    const { position, tag } = entries.at(-1) as LogEntry;
    const excess = Math.max(0, position - committed.first + 1 - this.keep);
    const first = committed.first + Math.min(excess, entries.length + TRIM_MAX.value);
    for (const entry of entries) collection.write(keyOf(entry.position), encodeEntry(entry, first));
    for (let old = committed.first; old < first; old++) collection.write(keyOf(old), undefined);
    this.committed = { position, tag, first, erasures: committed.erasures };
    if (hasReaders) this.cache(entries);
    else this.clearCache();
  }

  onErased(): void {
    this.committed = { ...EMPTY, erasures: this.committed.erasures + 1 };
    this.clearCache();
  }

  onSaving(): void {
    this.saving = this.committed;
  }

  /** @returns whether the saved log has changed */
  onSaved(): boolean {
    const { saved } = this;
    this.saved = this.saving;
    return this.saved !== saved;
  }

  /**
   * Resolves with a page of the events from a position up to `head`, a saved head. The page starts later if events have
   * been deleted. It resolves with undefined if an erase has overtaken `head`: read again after the next save.
   */
  async read(from: number, head: Head): Promise<readonly LogEntry[] | undefined> {
    if (from > head.position) return [];
    const cachedFrom = this.recent[0]?.position ?? Number.POSITIVE_INFINITY;
    if (from >= cachedFrom && this.committed.erasures === head.erasures)
      return this.recent.slice(from - cachedFrom, head.position + 1 - cachedFrom);
    const bounds = { start: keyOf(from), end: keyOf(head.position + 1) };
    const items = await this.stored.list({ ...bounds, ...PAGE, limit: PAGE.limit.value });
    return this.saving.erasures === head.erasures ? items.map(decodeEntry) : undefined;
  }

  private cache(entries: readonly LogEntry[]): void {
    const { recent } = this;
    for (const entry of entries) {
      recent.push(entry);
      this.recentBytes += entry.value.length;
      while (recent.length > PAGE.limit.value || this.recentBytes > PAGE.bytes)
        this.recentBytes -= (recent.shift() as LogEntry).value.length;
    }
  }

  private clearCache(): void {
    this.recent.length = this.recentBytes = 0;
  }
}

function keyOf(position: number): string {
  return EVENT_KEYS.start + position.toString(36).padStart(10, '0');
}

const encodeEntry = ({ value, tag, previousTag }: LogEntry, first: number): Uint8Array =>
  pack(['', '#event', value, FORMAT, tag, previousTag, first] satisfies Row);

export function decodeEntry([key, bytes]: Item): LogEntry & { readonly first: number } {
  const [, , value, format, tag, previousTag, first] = unpack(bytes) as Row;
  if (format !== FORMAT)
    throw new Error(`Its event log has format ${format}, but this version reads format ${FORMAT}.`);
  return { position: Number.parseInt(key.slice(EVENT_KEYS.start.length), 36), tag, previousTag, value, first };
}
