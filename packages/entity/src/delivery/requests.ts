/**
 * The calls with a `requestId` that an entity remembers, so that a repeated one is not applied twice.
 *
 * The calls whose outcome can be unknown are those of the last save before the entity was lost. That save therefore
 * contains all of its ids, however many. The next activation keeps the ids that it has loaded apart from new ones, so
 * that new calls cannot push them out before the retries arrive.
 *
 * An erase frees the ids for new calls. Only a call that also has the same payload is then a retry.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Request } from '../data/record.ts';
import { encodeValue } from '../data/values.ts';

/** The last `always` ids never expire. Others are kept for `RETENTION` ms, up to `recent` new and `loaded` loaded ones. */
const KEPT = { always: 64, recent: 1_024, loaded: 16_384 } as const;
const RETENTION = 600_000;
const REPLY_BYTES_MAX = 2 ** 18;
const DISCARDED = new Uint8Array(0);

const keyOf = (kind: string | undefined, id: string): string => `${kind?.length}:${kind}${id}`;

export class Requests {
  /** The number of ids that have been added since `rows` was called. */
  unsaved = 0;
  private readonly loaded = new Map<string, Request>();
  private readonly recent = new Map<string, Request>();

  constructor(rows: readonly Request[]) {
    for (const row of rows) this.loaded.set(keyOf(row[2], row[0]), row);
  }

  /** Returns the call that has been applied with this id. */
  find(kind: string, id: string): Request | undefined {
    const key = keyOf(kind, id);
    return this.recent.get(key) ?? this.loaded.get(key) ?? this.loaded.get(keyOf(undefined, id));
  }

  add(kind: string, id: string, digest: number | undefined, reply: Uint8Array, now: number): void {
    const key = keyOf(kind, id);
    // An id that is used again after an erase becomes the newest.
    this.loaded.delete(key);
    this.recent.delete(key);
    this.recent.set(key, digest === undefined ? [id, reply, kind, now] : [id, reply, kind, now, digest]);
    this.unsaved++;
  }

  /** Frees the ids for calls with other payloads. An id without a digest is treated as the release that stored it did. */
  onErased(byKind: string, byId: string | undefined): void {
    const eraser = byId === undefined ? undefined : keyOf(byKind, byId);
    for (const rows of [this.loaded, this.recent])
      for (const [key, [id, reply, kind, at, digest]] of rows) {
        if (kind === undefined) rows.delete(key);
        else if (digest !== undefined)
          rows.set(key, [id, reply, kind, at, digest, key === eraser ? 'by-this-call' : 'later']);
      }
  }

  /** Forgets old ids and replies, and returns the rest, oldest first. */
  rows(now: number): readonly Request[] {
    const { loaded, recent } = this;
    const trim = (rows: Map<string, Request>, limit: number): void => {
      for (const [key, [, , , at = 0]] of rows) {
        if (rows.size <= limit && (loaded.size + recent.size <= KEPT.always || now - at < RETENTION)) return;
        rows.delete(key);
      }
    };
    trim(loaded, KEPT.loaded);
    trim(recent, Math.max(KEPT.recent, this.unsaved));
    this.unsaved = 0;
    let excess = -REPLY_BYTES_MAX;
    for (const rows of [loaded, recent]) for (const row of rows.values()) excess += row[1].length;
    for (const rows of excess > 0 ? [loaded, recent] : [])
      for (const [key, [id, { length }, ...rest]] of rows) {
        if (excess <= 0) break;
        excess -= length;
        if (length > 0) rows.set(key, [id, DISCARDED, ...rest]);
      }
    return [...loaded.values(), ...recent.values()];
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
