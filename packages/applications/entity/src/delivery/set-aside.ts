/**
 * The reliable messages of one entity whose handlers failed. The first ones are in the record. Further ones go to reserved
 * keys of the collection, so their number is limited only by the store.
 */

import { plainError } from '@troupe/actors';
import { threshold } from '@troupe/protocol/internal';
import type { Collection } from '../data/collection.ts';
import { EVENT_KEYS } from '../data/event-log.ts';
import { RESERVED } from '../data/items.ts';
import {
  type Extras,
  escapeId,
  type InboxRow,
  pack,
  RETURNED,
  type Sequence,
  unescapeId,
  unpack,
} from '../data/record.ts';
import { decodeValue, type RefResolver } from '../data/values.ts';
import { splitId } from '../routing/placement.ts';
import { type EntityId, type Item, pageOf } from '../store/entity-store.ts';
import { describeReturned, type Returned } from './returned.ts';

/** A reliable message whose handler failed. */
export interface SetAsideMessage {
  /** The key of the entity that received it. */
  readonly key: string;
  /** Identifies the message in `entities.retry` and `entities.discard`. */
  readonly id: string;
  /** The name of its handler, or `troupe:returned` for a begin or an event that a workflow's run has rejected. */
  readonly kind: string;
  /** The payload of the message. */
  readonly payload: unknown;
  /** The entity that sent it, or undefined if it was sent with `ref.send`. */
  readonly from: EntityId | undefined;
  /** When it was set aside, in milliseconds since the Unix epoch. */
  readonly at: number;
  /** The error of its handler. The message is cut to 1,024 characters. */
  readonly error: { readonly name: string; readonly message: string; readonly code: string | undefined };
}

export interface Message {
  readonly kind: string;
  readonly payload: Uint8Array;
}

type Row = readonly [
  from: string,
  kind: string,
  payload: Uint8Array,
  at: number,
  name: string,
  message: string,
  code: string | undefined,
];

/** The most bytes that are kept in the record, with and without a collection for the rest. */
const RECORD_BYTES = {
  withCollection: threshold('entity.set-aside.recordWithCollection', 2 ** 15, [1, 512]),
  alone: 2 ** 20,
} as const;
const PAGE = { limit: threshold('entity.set-aside.pageLimit', 256, [1, 2]), bytes: 2 ** 21 } as const;
const TEXT_MAX = 1_024;

/** A restore raises epochs beyond eight digits. Their prefix sorts last, in characters that handles accept in an id. */
function sortable(part: number): string {
  const digits = part.toString(36);
  return digits.length > 8 ? `zzzzzzzz${digits.padStart(11, '0')}` : digits.padStart(8, '0');
}

export class SetAside {
  count: number;
  /** The number of messages that an erase may delete. */
  erasable: number;
  private returned: number;
  private readonly inRecord: Map<string, Uint8Array>;
  private readonly collection: Collection | undefined;
  private readonly refs: RefResolver;

  constructor(stored: Extras['setAside'], collection: Collection | undefined, refs: RefResolver) {
    this.refs = refs;
    this.count = stored?.count ?? 0;
    [this.returned, this.erasable] = stored?.returned ?? [0, 0];
    this.inRecord = new Map(stored?.messages);
    this.collection = collection;
  }

  /** Returns the message's id, or undefined if there is no space for it. */
  add([from, kind, , , payload]: InboxRow, error: unknown, now: number, sequence: Sequence): string | undefined {
    const { name, message, code } = plainError(error) as Error & { readonly code?: unknown };
    const cut = (text: unknown): string => String(text).slice(0, TEXT_MAX).toWellFormed();
    const row: Row = [
      escapeId(from),
      kind,
      payload,
      now,
      cut(name),
      cut(message),
      code === undefined ? code : cut(code),
    ];
    const bytes = pack(row);
    const id = sequence.map(sortable).join('-');
    const used = this.inRecord.values().reduce((sum, { length }) => sum + id.length + length, bytes.length);
    const { collection } = this;
    if (used <= (collection ? RECORD_BYTES.withCollection.value : RECORD_BYTES.alone)) this.inRecord.set(id, bytes);
    else if (collection === undefined) return undefined;
    else collection.write(RESERVED + id, bytes);
    this.addToCounts({ kind, payload }, 1);
    return id;
  }

  async get(id: string): Promise<Message | undefined> {
    const bytes = this.inRecord.get(id) ?? (await this.collection?.get(RESERVED + id, false));
    if (bytes === undefined) return undefined;
    const [, kind, payload] = unpack(bytes) as Row;
    return { kind, payload };
  }

  /** Removes a message that exists. */
  remove(id: string, message: Message): void {
    if (!this.inRecord.delete(id)) this.collection?.write(RESERVED + id, undefined);
    this.addToCounts(message, -1);
  }

  private addToCounts({ kind, payload }: Message, change: 1 | -1): void {
    this.count += change;
    if (kind !== RETURNED) return;
    this.returned += change;
    if (!(decodeValue(payload, this.refs) as Returned).blocksErase) this.erasable += change;
  }

  /** Resolves with a page of the messages, oldest first. */
  async list(key: string, after: string): Promise<SetAsideMessage[]> {
    const bounds = { start: `${RESERVED}${after}\0`, end: EVENT_KEYS.start, limit: PAGE.limit.value };
    const overflow = this.count > this.inRecord.size ? await this.collection?.range(bounds, false) : undefined;
    const items = [...this.inRecord, ...(overflow ?? []).map(([item, bytes]): Item => [item.slice(1), bytes])];
    const later = items.filter(([id]) => id > after).sort(([a], [b]) => (a < b ? -1 : 1));
    return pageOf(later, { ...PAGE, limit: bounds.limit }).map(([id, bytes]) => {
      const [sender, kind, payload, at, name, message, code] = unpack(bytes) as Row;
      const from = sender === '' ? undefined : splitId(unescapeId(sender));
      const value = decodeValue(payload, this.refs);
      const shown = kind === RETURNED ? describeReturned(value as Returned, this.refs) : value;
      return { key, id, kind, payload: shown, from, at, error: { name, message, code } };
    });
  }

  writeTo(extras: Extras): void {
    const { count, returned, erasable } = this;
    if (count === 0) return;
    extras.setAside = { count, messages: [...this.inRecord], ...(returned > 0 && { returned: [returned, erasable] }) };
  }
}
