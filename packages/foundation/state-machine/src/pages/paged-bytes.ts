/**
 * The bytes of a large snapshot, without a second copy of the state. A page refers to the state's immutable values, and
 * serializes them again whenever it is read. Pages are plain data, so a core may keep them in its state and its records.
 */
import { assert } from '@troupe/protocol';
import { PlainWriter } from '../plain/plain-bytes.ts';

/** A page whose larger values are references. */
export interface SharedPage {
  /** The size of the serialized page. */
  readonly length: number;
  /** The bytes around the values. */
  readonly frame: Uint8Array;
  readonly values: readonly unknown[];
  /** The offset in `frame` at which each value belongs. */
  readonly offsets: Uint32Array;
}

/** A part of a snapshot. */
export type Page = Uint8Array | SharedPage;

/** Consecutive pages, which can be read from any offset. */
export interface PagedBytes {
  readonly length: number;
  readonly pages: readonly Page[];
  /** The offset at which each page starts. */
  readonly starts: readonly number[];
}

/** The bytes of a snapshot in either form. */
export type SnapshotBytes = Uint8Array | PagedBytes;

/** A smaller snapshot is always one `Uint8Array`. */
export const PAGED_BYTES_MIN: number = 1 << 20;

/** Joins pages without copying them. */
export function pagedBytes(pages: readonly Page[]): PagedBytes {
  let length = 0;
  const starts = pages.map((page) => (length += page.length) - page.length);
  return { length, pages, starts };
}

/**
 * Passes a snapshot as the `data` of a core. The public types call that a `Uint8Array`, which it is unless a service
 * supplies both the machine and the storage. Cores therefore use only its `length`, and the functions of this module.
 */
export const asCoreData = (data: SnapshotBytes): Uint8Array => data as Uint8Array;

/** Returns the pages of a snapshot. */
export const pagesIn = (data: SnapshotBytes): readonly Page[] => ('pages' in data ? data.pages : [data]);

/** Returns the bytes from `from` to `to`. For a `Uint8Array` they are a view. */
export function bytesBetween(data: SnapshotBytes, from = 0, to: number = data.length): Uint8Array {
  if (!('pages' in data)) return from === 0 && to >= data.length ? data : data.subarray(from, to);
  const bytes = new Uint8Array(Math.max(0, Math.min(to, data.length) - from));
  for (const [page, start] of pagesBetween(data, from, to))
    bytes.set(viewOf(page).subarray(Math.max(0, from - start), to - start), Math.max(0, start - from));
  return bytes;
}

/** Like `bytesBetween`, but serializes only the pages that it must cut. */
export function rangeOf(data: SnapshotBytes, from: number, to: number): SnapshotBytes {
  if (!('pages' in data)) return data.subarray(from, to);
  const pages = Array.from(pagesBetween(data, from, to), ([page, start]) =>
    start >= from && start + page.length <= to
      ? page
      : bytesOfPage(page).subarray(Math.max(0, from - start), to - start),
  );
  return pagedBytes(pages);
}

/** Serializes a page. */
const bytesOfPage = (page: Page): Uint8Array => ('frame' in page ? viewOf(page).slice() : page);

/** Serializes a whole snapshot incrementally. */
export function* wholeBytes(data: SnapshotBytes): Generator<void, Uint8Array, void> {
  if (!('pages' in data)) return data;
  const whole = new Uint8Array(data.length);
  for (const [page, start] of pagesBetween(data, 0, data.length)) {
    if (start >= PAGED_BYTES_MIN) yield;
    whole.set(viewOf(page), start);
  }
  return whole;
}

function* pagesBetween({ pages, starts }: PagedBytes, from: number, to: number): Generator<[Page, number], void> {
  let [low, high] = [0, pages.length];
  while (high - low > 1) {
    const middle = (low + high) >>> 1;
    if ((starts[middle] as number) <= from) low = middle;
    else high = middle;
  }
  for (; (starts[low] ?? to) < to; low++) yield [pages[low] as Page, starts[low] as number];
}

/** A writer kept for reuse by the next call. */
let reusable: PlainWriter | undefined;

/** The result is valid until the next call. */
function viewOf(page: Page): Uint8Array {
  if (!('frame' in page)) return page;
  const { frame, values, offsets } = page;
  const writer = reusable ?? new PlainWriter();
  writer.position = 0;
  let copied = 0;
  for (let at = 0; at < values.length; at++) {
    writer.copy(frame, copied, (copied = offsets[at] as number));
    writer.write(values[at], 1);
  }
  writer.copy(frame, copied, frame.length);
  assert(writer.position === page.length, 'the values of a snapshot not to change');
  reusable = writer.capacity <= PAGED_BYTES_MIN ? writer : undefined;
  return writer.written;
}
