/**
 * The calls with a `requestId` that an entity remembers, so that a repeated one is not applied twice.
 *
 * An id is kept for ten minutes, however many follow it. The newest ids are in the record, and older ones move to the
 * archive. An id leaves the record only when its page of the archive is durable.
 *
 * An erase frees the ids for new calls. Only a call that also has the same payload is then a retry. Under
 * `erasesReplies`, it also discards their replies.
 */

import { isTroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { PackedRows } from '../data/packed-rows.ts';
import type { Extras, Request } from '../data/record.ts';
import { encodeValue } from '../data/values.ts';
import { namespaceOf } from '../namespaces.ts';
import { isEnforced } from '../safeguards.ts';
import type { Sender } from './parties.ts';
import { DISCARDED, keyOf, REPLY_BYTES_MAX, RETENTION, RequestArchive } from './request-archive.ts';

/**
 * The last `always` ids never expire. The last `inRecord` are never archived, and every save writes them. Others move
 * at least a `page` at a time. Handlers wait while the record has `max`.
 */
const KEPT = {
  always: 64,
  inRecord: threshold('entity.requests.keptInRecord', 64, [1, 2]),
  page: threshold('entity.requests.keptPage', 64, [1, 2]),
  max: threshold('entity.requests.keptMax', 16_384, [8]),
} as const;
/** The record keeps this many ids if the store cannot hold the archive. */
const WITHOUT_ATTACHMENTS = 8_192;
/** An activation keeps the encoding of its ids after this many saves. */
const PACKED_AFTER = threshold('entity.requests.packedAfter', 4, [0]);

let noReply: Uint8Array | undefined;

export class Requests {
  /** The number of ids that have been added since `rows` was called. */
  unsaved = 0;
  archive: RequestArchive | undefined = undefined;
  private readonly activation: Sender;
  /** The ids in the record, oldest first. */
  private readonly recent = new Map<string, Request>();
  private isArchiving = false;
  private hasWarned = false;
  private saves = 0;
  private packed: PackedRows | undefined = undefined;
  /** An upper bound on the bytes of the replies in the record. */
  private replyBytes = Number.POSITIVE_INFINITY;

  constructor(activation: Sender, rows: readonly Request[]) {
    this.activation = activation;
    for (const row of rows) this.recent.set(keyOf(row[2], row[0]), row);
  }

  /** Whether handlers should wait for the next save, or for the archive. */
  get isCongested(): boolean {
    return this.unsaved >= KEPT.max.value / 2 || (this.isArchiving && this.recent.size >= KEPT.max.value);
  }

  loadArchive(pages: NonNullable<Extras['archive']>): Promise<void> {
    return this.openArchive().load(pages, this.activation.now());
  }

  /** Returns the call that has been applied with this id. */
  find(kind: string, id: string): Request | undefined {
    const recent = this.recent.get(keyOf(kind, id)) ?? this.recent.get(keyOf(undefined, id));
    const row = recent ?? this.archive?.find(kind, id);
    return recent === undefined && row?.[5] !== undefined ? this.withoutReply(row) : row;
  }

  add(kind: string, id: string, digest: number | undefined, reply: Uint8Array): void {
    const key = keyOf(kind, id);
    const now = this.activation.now();
    // An id that is used again after an erase becomes the newest.
    this.recent.delete(key);
    this.recent.set(key, digest === undefined ? [id, reply, kind, now] : [id, reply, kind, now, digest]);
    this.replyBytes += reply.length;
    // Without a store, no save trims the ids.
    if (++this.unsaved < Math.min(KEPT.always, KEPT.max.value / 2) || this.activation.type.durable) return;
    this.rows(now);
    this.archiveOldest();
  }

  /** Returns a promise if the archive is too large for `unarchive`, and must lose its replies before an erase commits. */
  prepareErase(): Promise<void> | undefined {
    const { archive, activation } = this;
    if (archive === undefined || archive.size <= KEPT.max.value || !this.erasesReplies) return undefined;
    return archive.rewrite((row) => this.withoutReply(row)).then(() => activation.saveLater());
  }

  /** Frees the ids for calls with other payloads. An id without a digest is treated as the release that stored it did. */
  onErased(byKind: string, byId: string | undefined): void {
    const { recent } = this;
    const eraser = byId === undefined ? undefined : keyOf(byKind, byId);
    if (this.archive !== undefined && this.erasesReplies) this.unarchive(this.archive);
    this.archive?.onErased();
    for (const [key, row] of recent) {
      const [id, reply, kind, at, digest] = row;
      const erased = key === eraser ? 'by-this-call' : 'later';
      if (kind === undefined) recent.delete(key);
      else recent.set(key, this.withoutReply(digest === undefined ? row : [id, reply, kind, at, digest, erased]));
    }
  }

  /** Forgets old ids and replies, and returns those for the record, oldest first. */
  rows(now: number): readonly Request[] {
    const { recent } = this;
    for (const [key, [, , , at = 0]] of recent) {
      if (recent.size <= KEPT.always || now - at < RETENTION) break;
      recent.delete(key);
    }
    if (this.archive?.trim(now) && !this.hasWarned) {
      this.hasWarned = true;
      const text = 'an entity has too many request ids to keep each for ten minutes; spread its calls over more keys';
      this.activation.log.warn({}, text);
    }
    this.unsaved = 0;
    if (this.replyBytes > REPLY_BYTES_MAX) this.discardReplies();
    return [...recent.values()];
  }

  /** Returns the encoding of the result of `rows`, unless the entity has been saved too rarely to keep one. */
  encode(rows: readonly Request[]): Uint8Array | undefined {
    return ++this.saves > PACKED_AFTER.value ? (this.packed ??= new PackedRows()).encode(rows) : undefined;
  }

  private discardReplies(): void {
    const { recent } = this;
    let excess = -REPLY_BYTES_MAX;
    for (const row of recent.values()) excess += row[1].length;
    for (const [key, [id, { length }, ...rest]] of recent) {
      if (excess <= 0) break;
      excess -= length;
      if (length > 0) recent.set(key, [id, DISCARDED, ...rest]);
    }
    this.replyBytes = REPLY_BYTES_MAX + excess;
  }

  /** Starts to move ids to the archive, if the record has too many. */
  archiveOldest(): void {
    const { recent, activation } = this;
    const count = recent.size - Math.max(this.inRecord, this.unsaved);
    if (this.isArchiving || count < KEPT.page.value || activation.isClosed) return;
    const oldest = new Map(recent.entries().take(count));
    const onDurable = (isKept: boolean): void => {
      // An id with another digest has been used again after an erase.
      for (const [key, row] of oldest) if (isKept && recent.get(key)?.[4] === row[4]) recent.delete(key);
      this.isArchiving = false;
      activation.saveLater();
      activation.resume();
    };
    this.isArchiving = true;
    // After a failed write, the entity has lost its shard.
    this.openArchive()
      .add([...oldest.values()])
      .then(onDurable, () => {});
  }

  /** The replies of a queue or a run are Troupe's own. */
  private get erasesReplies(): boolean {
    const { id, kernel } = this.activation;
    return namespaceOf(id) === 'entity' && isEnforced(kernel, 'erasesReplies');
  }

  /** Discards the reply to a call from before an erase. A retry still succeeds if the reply was undefined. */
  private withoutReply(row: Request): Request {
    const hasData = row[1].length > 0 && Buffer.compare(row[1], (noReply ??= encodeReply(undefined))) !== 0;
    return hasData && this.erasesReplies ? (row.with(1, DISCARDED) as unknown as Request) : row;
  }

  /**
   * Moves archived ids back to the record, so that the save of an erase also drops their pages. Pages beyond the size of
   * a record stay until they expire, without the replies that `prepareErase` has removed.
   */
  private unarchive(archive: RequestArchive): void {
    const { recent } = this;
    const rows = [...archive.takeLatest(KEPT.max.value), ...recent.values()];
    recent.clear();
    this.replyBytes = Number.POSITIVE_INFINITY;
    for (const row of rows) {
      const key = keyOf(row[2], row[0]);
      recent.delete(key);
      recent.set(key, row);
    }
  }

  private get inRecord(): number {
    const { type, contents } = this.activation;
    return type.durable && !contents.canAttach ? WITHOUT_ATTACHMENTS : KEPT.inRecord.value;
  }

  private openArchive(): RequestArchive {
    if (this.archive !== undefined) return this.archive;
    const { type, contents, log } = this.activation;
    if (type.durable && !contents.canAttach)
      log.warn(
        {},
        'an entity keeps its older request ids only in memory; set acceptsAnyType on the custom store to save them',
      );
    return (this.archive = new RequestArchive(type.durable && contents.canAttach ? contents.attachments : undefined));
  }
}

/** @throws TROUPE_VALUE_REFUSED */
export function encodeReply(reply: unknown): Uint8Array {
  try {
    const bytes = encodeValue('reply', reply);
    return bytes.length > REPLY_BYTES_MAX ? DISCARDED : bytes;
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_ENTITY_TOO_LARGE')) return DISCARDED;
    throw error;
  }
}
