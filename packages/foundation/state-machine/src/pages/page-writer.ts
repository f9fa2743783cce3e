/** Serializes large plain data as pages. Together they equal the output of `plainToBytes`. */
import { PlainWriter } from '../plain/plain-bytes.ts';
import { PART_BYTES } from '../plain/plain-parts.ts';
import { PAGED_BYTES_MIN, type Page } from './paged-bytes.ts';

/** A smaller value saves too little memory to be worth serializing twice. */
const SHARED_BYTES_MIN = 96;

/** The keys and values of a map at one moment. */
export type MapCopy = readonly [keys: readonly unknown[], values: readonly unknown[]];

/** Copies the references in a map. Its values must be replaced rather than mutated. */
export const copyOfMap = (map: ReadonlyMap<unknown, unknown>): MapCopy => [[...map.keys()], [...map.values()]];

/** Writes the pages of one snapshot. */
export class PageWriter {
  /** Writes the headers of arrays, maps and objects. */
  readonly plain: PlainWriter = new PlainWriter();
  readonly #pages: Page[] = [];
  #values: unknown[] = [];
  #offsets: number[] = [];
  /** The serialized size of `#values`. */
  #sharedBytes = 0;
  /** How many more bytes are copied before values are shared. */
  #copiedBytesLeft: number;

  /** @param mayShare false makes every page a `Uint8Array` */
  constructor(mayShare: boolean) {
    this.#copiedBytesLeft = mayShare ? PAGED_BYTES_MIN : Number.POSITIVE_INFINITY;
  }

  /** @throws TROUPE_NOT_PLAIN_DATA */
  write(value: unknown): void {
    this.plain.write(value, 1);
  }

  /** Writes a value that is never mutated. The page may keep the value in place of its bytes. */
  share(value: unknown): void {
    const { plain } = this;
    const start = plain.position;
    plain.survivesCopying = true;
    plain.write(value, 1);
    const bytes = plain.position - start;
    if (bytes < SHARED_BYTES_MIN || this.#copiedBytesLeft > 0 || !plain.survivesCopying) return;
    plain.position = start;
    this.#values.push(value);
    this.#offsets.push(start);
    this.#sharedBytes += bytes;
  }

  /** Starts an object with these fields, and one more whose value must be written next. */
  beginObject(fields: object, last: string): void {
    const entries = Object.entries(fields);
    this.plain.beginRecord(entries.length + 1);
    for (const [name, value] of entries) {
      this.plain.string(name);
      this.write(value);
    }
    this.plain.string(last);
  }

  /** Writes a `Map` incrementally, and shares its values. */
  *shareMap([keys, values]: MapCopy): Generator<void, void, void> {
    this.plain.beginMap(keys.length);
    for (let at = 0; at < keys.length; at++) {
      this.write(keys[at]);
      this.share(values[at]);
      if (this.isPageOver()) yield;
    }
  }

  /** Ends the current page if it is full. If it returns true, the caller should yield. */
  isPageOver(): boolean {
    if (this.plain.position + this.#sharedBytes < PART_BYTES) return false;
    this.#endPage();
    return true;
  }

  /** Returns all pages. */
  end(): readonly Page[] {
    this.#endPage();
    return this.#pages;
  }

  #endPage(): void {
    const frame = this.plain.taken();
    const [length, values] = [frame.length + this.#sharedBytes, this.#values];
    this.#pages.push(values.length === 0 ? frame : { length, frame, values, offsets: new Uint32Array(this.#offsets) });
    this.#copiedBytesLeft -= length;
    [this.#values, this.#offsets, this.#sharedBytes] = [[], [], 0];
  }
}
