/** Lists the keys of a store, page by page, by merging the versions that its members hold, and adds the strong keys. */
import { optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type MergedPage, mergePages } from '../core/member/scan.ts';
import type { Cursor } from '../core/messages/messages.ts';
import { activeIds } from '../core/ring/ring.ts';
import type { ListReply } from '../index.ts';
import type { DhtConnection } from './connection.ts';
import { dhtError } from './errors.ts';
import { askAll } from './inspect.ts';

/** One page of `scan`. */
export interface KeyPage {
  /** A page can be empty although more pages follow. */
  readonly keys: readonly string[];
  /** Pass this to the next `scan`, on any handle. It is `undefined` after the last page. */
  readonly cursor: string | undefined;
}

/** The members' keys come first, and then the strong keys, in sorted order. */
type Position = Cursor | readonly [typeof STRONG, after: string | null];

interface Page {
  readonly keys: readonly string[];
  readonly next: Position | null;
}

const STRONG = 'strong';
/** The leader visits all strong keys for each page, so these pages are large. */
const STRONG_PAGE_KEYS = threshold('dht.scan.strongPageKeys', 8_192, [1, 2, 5]);
const START: Cursor = [0, null];
const PAGE_KEYS = threshold('dht.scan.pageKeys', 2_000, [1, 2, 5]);
/** A page is requested again if the ring changed or a purge ran while the members answered. */
const PAGE_ATTEMPTS = 10;

/** Lists the keys of a store, sorted. It stops early once `isAbandoned` returns `true`. */
export async function listKeys(
  connection: DhtConnection,
  prefix: string,
  isAbandoned?: () => boolean,
): Promise<string[]> {
  const pages: (readonly string[])[] = [];
  const failed = new Set<NodeId>();
  for (let from: Position | null = START; from !== null;) {
    const page: Page = await pageAt(connection, prefix, from, PAGE_KEYS.value, Infinity, failed);
    pages.push(page.keys);
    from = page.next;
    if (from !== null && isAbandoned?.()) throw unavailable('the call was abandoned');
  }
  return pages.flat().sort();
}

/** Yields all live keys with their values. @throws (rejects) TROUPE_DHT_UNAVAILABLE */
export async function* entryPages(connection: DhtConnection): AsyncGenerator<MergedPage, void> {
  const failed = new Set<NodeId>();
  for (let cursor: Cursor | null = START; cursor !== null;) {
    const range = { prefix: '', cursor, limit: PAGE_KEYS.value, withValues: true };
    const page: MergedPage = await readPage(connection, range, Infinity, failed);
    yield page;
    cursor = page.cursor;
  }
}

/** Returns the page that follows a cursor. @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_DHT_UNAVAILABLE */
export async function scanKeys(
  connection: DhtConnection,
  prefix: string,
  from: unknown,
  limit: number,
): Promise<KeyPage> {
  const { keys, next } = await pageAt(connection, prefix, parseCursor(from), limit, limit, new Set());
  // JSON escapes lone surrogates, so the cursor survives any text encoding.
  return { keys, cursor: next === null ? undefined : `1:${next[0]}:${JSON.stringify(next[1])}` };
}

/** The first page has the position of the call among the session's writes. Writes continue during the others. */
function pageAt(
  connection: DhtConnection,
  prefix: string,
  from: Position,
  limit: number,
  keysMax: number,
  failed: Set<NodeId>,
): Promise<Page> {
  const { strongPrefixes } = connection.client.ring.layout;
  const isAllStrong = strongPrefixes.some((strong) => prefix.startsWith(strong));
  const hasStrong = isAllStrong || strongPrefixes.some((strong) => strong.startsWith(prefix));
  async function read(): Promise<Page> {
    const [leaf, after] = from;
    let keys: readonly string[] = [];
    if (leaf !== STRONG && !isAllStrong) {
      const page = await readPage(connection, { prefix, cursor: [leaf, after], limit }, keysMax, failed);
      if (page.cursor !== null || !hasStrong) return { keys: page.keys, next: page.cursor };
      ({ keys } = page);
    }
    const count = Math.min(keysMax - keys.length, STRONG_PAGE_KEYS.value);
    const start = leaf === STRONG ? after : null;
    // One more key shows whether another page follows.
    const found = await connection.strongKeys(prefix, start, count + 1);
    const strong = found.slice(0, count);
    return { keys: [...keys, ...strong], next: found.length > count ? [STRONG, strong.at(-1) ?? start] : null };
  }
  return from === START ? connection.order.listing(prefix, read) : read();
}

/** @param failed the members that are not asked again, because they failed to answer for an earlier page */
async function readPage(
  connection: DhtConnection,
  range: { readonly prefix: string; readonly cursor: Cursor; readonly limit: number; readonly withValues?: boolean },
  keysMax: number,
  failed: Set<NodeId>,
): Promise<MergedPage> {
  const { client, members, sender, description } = connection;
  for (let attempt = 0; attempt < PAGE_ATTEMPTS; attempt++) {
    const { epoch, layout } = client.ring;
    const replies = await askAll(connection, async (id) => {
      if (failed.has(id) || sender.isHanging(id)) throw unavailable(`member ${id} did not answer`);
      return await members.ask<ListReply>(id, { kind: 'list', ...range, epoch }, { timeout: description.timeout });
    });
    const pages = [...replies.values()].filter((reply): reply is ListReply => !(reply instanceof Error));
    for (const { ring } of pages) if (ring !== null) client.adopt(ring);
    if (client.ring.epoch !== epoch) continue;
    for (const [id, reply] of replies) {
      if (!(reply instanceof Error)) continue;
      failed.add(id);
      sender.failed(id, reply);
    }
    mustCoverWrites(connection, replies);
    const page = mergePages(layout, pages, keysMax);
    if (page !== undefined) return page;
  }
  throw unavailable(`the members kept changing (${activeIds(client.ring).join(', ')})`);
}

/** A write that W members acknowledged is found unless W members fail to answer. */
function mustCoverWrites({ description }: DhtConnection, replies: ReadonlyMap<NodeId, unknown>): void {
  const failed = [...replies.keys()].filter((id) => replies.get(id) instanceof Error);
  if (failed.length >= Math.min(description.w, replies.size))
    throw unavailable(`members ${failed.join(', ')} did not answer`);
}

function parseCursor(text: unknown): Position {
  if (text === undefined) return START;
  const [, leaf, key] = (typeof text === 'string' && /^1:(\d{1,7}|strong):(".*"|null)$/s.exec(text)) || [];
  try {
    return [leaf === STRONG ? STRONG : Number(leaf), JSON.parse(key ?? '')];
  } catch {
    throw optionInvalid('cursor', 'the cursor of an earlier page', text);
  }
}

function unavailable(reason: string): Error {
  return dhtError('TROUPE_DHT_UNAVAILABLE', `Cannot list the keys: ${reason}. Retry later.`);
}
