/**
 * The request ids of a busy entity that no longer fit in its record. Each page is one attachment. In memory it stays
 * encoded, with the sorted hashes of its ids.
 *
 * Every save lists the pages, so their number must stay small. A new page absorbs the latest ones that are no larger,
 * like a carry in a binary counter.
 */

import { hashKey } from '@troupe/hash-ring';
import { threshold } from '@troupe/protocol/internal';
import type { Attachments } from '../data/attachments.ts';
import { type Extras, pack, type Request, RequestField, stepOf, unpack } from '../data/record.ts';

/** How long a request id is kept, in milliseconds. */
export const RETENTION = 600_000;
/** The oldest page is dropped early beyond this size without the replies, which is over 400,000 UUIDs, or with them. */
const BYTES_MAX = { ids: 2 ** 25, all: 2 ** 28 } as const;
/** Pages are merged up to this many ids. */
const MERGED_MAX = threshold('entity.request-archive.mergedMax', 4_096, [1, 4]);
/** A reply is discarded when it and the later ones exceed this many bytes, within a window of this many ids. */
export const REPLY_BYTES_MAX: number = 2 ** 18;
const REPLY_WINDOW = 1_024;
export const DISCARDED: Uint8Array = new Uint8Array(0);

export const keyOf = (kind: string | undefined, id: string): string => `${kind?.length}:${kind}${id}`;

/** Returns a request as it is kept after an erase. One without a digest cannot be told from a new call. */
export function afterErase(row: Request, erased: Request[typeof RequestField.Erased] = 'later'): Request {
  const [id, reply, kind, at, digest, , ...rest] = row;
  return digest === undefined ? row : [id, reply, kind, at, digest, erased, ...rest];
}

interface Page {
  /** Undefined until the page is durable. */
  attachment: string | undefined;
  bytes: Uint8Array;
  readonly hashes: Uint32Array;
  /** The sizes of the replies before any was discarded here. */
  readonly sizes: readonly number[];
  replyBytes: number;
  /** The decoded rows, because retries come in bursts. */
  decoded: WeakRef<ReadonlyMap<string, Request>> | undefined;
  readonly expiresAt: number;
  /** Whether it has ids of steps, which must be checked before it expires. */
  hasSteps: boolean;
  /** Whether the entity has been erased since the page was written. */
  isErased: boolean;
}

export class RequestArchive {
  /** Undefined if the pages are kept only in memory. */
  private readonly attachments: Attachments | undefined;
  /** Newest first. */
  private readonly pages: Page[] = [];
  private bytes = 0;
  private replyBytes = 0;

  constructor(attachments: Attachments | undefined) {
    this.attachments = attachments;
  }

  /** When the last page can be deleted. */
  get expiresAt(): number {
    return this.pages.length === 0 ? Infinity : Math.max(...this.pages.map(({ expiresAt }) => expiresAt));
  }

  /** The number of ids in all pages. */
  get size(): number {
    return this.pages.reduce((sum, { hashes }) => sum + hashes.length, 0);
  }

  async load(rows: NonNullable<Extras['archive']>): Promise<void> {
    for (const [attachment, , isErased] of rows.toReversed()) {
      for await (const bytes of this.attachments?.read(attachment) ?? [])
        Object.assign(this.addPage(unpack(bytes) as Request[], bytes), { attachment, isErased });
    }
  }

  /** Resolves when the requests are durable, or with false if `takeLatest` has dropped them. Only one call may be in progress. */
  async add(requests: readonly Request[]): Promise<boolean> {
    const absorbed: Page[] = [];
    let count = requests.length;
    for (const older of this.pages) {
      const { length } = older.hashes;
      // A page may be somewhat larger, because the record does not pass on the same number of ids each time.
      if (older.isErased || length >= 2 * count || count + length > MERGED_MAX.value) break;
      absorbed.unshift(older);
      count += length;
    }
    const { rows, sizes } = merge(
      [...absorbed.flatMap(({ bytes }) => unpack(bytes) as Request[]), ...requests],
      [...absorbed.flatMap((older) => older.sizes), ...sizesOf(requests)],
    );
    const page = this.addPage(rows, pack(rows), sizes);
    page.attachment = (await this.attachments?.write(1, () => page.bytes)) ?? '';
    const isKept = this.pages.includes(page);
    if (isKept) for (const older of absorbed) this.remove(older);
    else this.attachments?.release(page.attachment);
    return isKept;
  }

  /** Removes the latest pages until they have `count` ids, and returns their rows, oldest first. */
  takeLatest(count: number): Request[] {
    let rows: Request[] = [];
    for (let page = this.pages[0]; page !== undefined && rows.length < count; page = this.pages[0]) {
      // The rows of a page that is being written are still in the record, or in the pages that it absorbs.
      if (page.attachment !== undefined) rows = (unpack(page.bytes) as Request[]).concat(rows);
      this.remove(page);
    }
    return rows;
  }

  /** Stores each durable page again, with the replies that `convert` leaves. The next save drops the earlier copies. */
  async rewrite(convert: (row: Request) => Request): Promise<void> {
    const { attachments, pages } = this;
    const done = new Set<Page>();
    // Pages may be added, absorbed or dropped during a write.
    const next = (): Page | undefined => pages.findLast((page) => page.attachment !== undefined && !done.has(page));
    for (let page = next(); page !== undefined && attachments !== undefined; page = next()) {
      done.add(page);
      const rows = (unpack(page.bytes) as Request[]).map(convert);
      const replyBytes = rows.reduce((sum, [, reply]) => sum + reply.length, 0);
      if (replyBytes === page.replyBytes) continue;
      const bytes = pack(rows);
      const attachment = await attachments.write(1, () => bytes);
      const isKept = pages.includes(page);
      attachments.release(isKept ? (page.attachment as string) : attachment);
      if (!isKept) continue;
      this.bytes += bytes.length - page.bytes.length;
      this.replyBytes += replyBytes - page.replyBytes;
      Object.assign(page, { attachment, bytes, replyBytes, decoded: undefined });
    }
  }

  find(kind: string, id: string): Request | undefined {
    const hash = hashKey(id) >>> 0;
    for (const page of this.pages) {
      const { hashes, isErased } = page;
      if (!includes(hashes, hash)) continue;
      const row = rowsOf(page).get(keyOf(kind, id));
      if (row !== undefined) return isErased ? afterErase(row) : row;
    }
    return undefined;
  }

  /** Returns the oldest page if only its steps keep it from expiring. `release` lets `trim` drop it. */
  overdue(now: number): { readonly rows: readonly Request[]; release(): void } | undefined {
    const page = this.pages.at(-1);
    if (!page?.hasSteps || page.expiresAt > now) return undefined;
    return { rows: [...rowsOf(page).values()], release: () => void (page.hasSteps = false) };
  }

  onErased(): void {
    for (const page of this.pages) page.isErased = true;
  }

  /** Drops the pages that have expired or exceed the limit. @returns whether one was dropped early */
  trim(now: number): boolean {
    let isEarly = false;
    for (let page = this.pages.at(-1); page?.attachment !== undefined; page = this.pages.at(-1)) {
      const isNeeded = page.expiresAt > now || page.hasSteps;
      if (isNeeded && this.bytes - this.replyBytes <= BYTES_MAX.ids && this.bytes <= BYTES_MAX.all) break;
      isEarly ||= isNeeded;
      this.remove(page);
    }
    return isEarly;
  }

  writeTo(extras: Extras): void {
    const durable = this.pages.filter(({ attachment }) => attachment !== undefined);
    if (durable.length > 0 && this.attachments !== undefined)
      extras.archive = durable.map(({ attachment, expiresAt, isErased }) => [
        attachment as string,
        expiresAt,
        isErased,
      ]);
  }

  private remove(page: Page): void {
    const index = this.pages.lastIndexOf(page);
    if (index < 0) return;
    this.pages.splice(index, 1);
    this.bytes -= page.bytes.length;
    this.replyBytes -= page.replyBytes;
    if (page.attachment !== undefined) this.attachments?.release(page.attachment);
  }

  private addPage(requests: readonly Request[], bytes: Uint8Array, sizes = sizesOf(requests)): Page {
    const hashes = Uint32Array.from(requests, ([id]) => hashKey(id)).sort();
    const expiresAt = requests.reduce((latest, [, , , at = 0]) => Math.max(latest, at), 0) + RETENTION;
    const replyBytes = requests.reduce((sum, [, reply]) => sum + reply.length, 0);
    const page = {
      attachment: undefined,
      bytes,
      hashes,
      sizes,
      replyBytes,
      decoded: undefined,
      expiresAt,
      hasSteps: requests.some((row) => stepOf(row) !== undefined),
      isErased: false,
    };
    this.pages.unshift(page);
    this.bytes += bytes.length;
    this.replyBytes += replyBytes;
    return page;
  }
}

function rowsOf(page: Page): ReadonlyMap<string, Request> {
  const known = page.decoded?.deref();
  if (known !== undefined) return known;
  const requests = unpack(page.bytes) as Request[];
  const rows = new Map(requests.map((row) => [keyOf(row[RequestField.Kind], row[RequestField.Id]), row]));
  page.decoded = new WeakRef(rows);
  return rows;
}

/** Takes rows, oldest first. Keeps the latest of each id, and discards the replies that later ones have pushed out. */
function merge(rows: readonly Request[], sizes: readonly number[]): { rows: Request[]; sizes: number[] } {
  const seen = new Set<string>();
  const merged = { rows: [] as Request[], sizes: [] as number[] };
  let replyBytes = 0;
  for (let at = rows.length - 1; at >= 0; at--) {
    const [row, size] = [rows[at] as Request, sizes[at] as number];
    const key = keyOf(row[RequestField.Kind], row[RequestField.Id]);
    if (seen.has(key)) continue;
    seen.add(key);
    replyBytes += size - (merged.sizes.at(-REPLY_WINDOW) ?? 0);
    merged.rows.push(replyBytes <= REPLY_BYTES_MAX ? row : (row.with(RequestField.Reply, DISCARDED) as never));
    merged.sizes.push(size);
  }
  return { rows: merged.rows.reverse(), sizes: merged.sizes.reverse() };
}

const sizesOf = (rows: readonly Request[]): number[] => rows.map((row) => row[RequestField.Reply].length);

function includes(sorted: Uint32Array, value: number): boolean {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] as number) < value) low = middle + 1;
    else high = middle;
  }
  return sorted[low] === value;
}
