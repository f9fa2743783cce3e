/**
 * The property names that an encoder has announced in a stream between threads. A program has a limited vocabulary of
 * names, even if its objects have countless shapes. An announced name is written as `Token.Key` and a 16-bit id, so
 * neither side reads its characters.
 *
 * A name that has occurred twice is announced at the start of a later frame. The decoder keeps it even if that frame's
 * value cannot be decoded. When the table is full, a new one continues after its ids.
 */

import type { ByteWriter } from '../bytes/byte-writer.ts';
import { Ext, KEYS_MAX, mayAnnounceKey, Token } from '../bytes/wire.ts';

/** These bound the work for a frame with many new names, such as ids. */
const CANDIDATES_PER_FRAME = 256;
const ANNOUNCEMENTS_PER_FRAME = 64;
const CANDIDATE = -1;

export class EncoderKeys {
  /**
   * The index in `keys` of each name that has occurred twice, and `CANDIDATE` for one that has occurred once. Unlike a
   * Map, an object compares only the addresses of interned strings.
   */
  private indices: Record<string, number | undefined> = Object.create(null);
  private size = 0;
  private keys: string[] = [];
  /** The id of the first of `keys`. */
  private firstId = 0;
  /** How many of `keys` have been announced. */
  private announced = 0;
  private candidatesLeft = 0;

  /** The id that is announced next. Pass it to `rollback` to return to this point. */
  get mark(): number {
    return this.firstId + this.announced;
  }

  /** Undoes the announcements since `mark`. They are repeated in the next frame. */
  rollback(mark: number): void {
    this.announced = Math.max(0, Math.min(this.announced, mark - this.firstId));
  }

  /** Starts a new table. */
  forget(): void {
    this.firstId += this.keys.length;
    this.announced = 0;
    this.keys = [];
    this.indices = Object.create(null);
    this.size = 0;
  }

  /** Starts a frame with the announcements that are due, if any. @throws OVERFLOW */
  announce(out: ByteWriter, at: number): number {
    this.candidatesLeft = CANDIDATES_PER_FRAME;
    if (this.size === KEYS_MAX) this.forget();
    const { keys, announced } = this;
    if (announced === keys.length) return at;
    const last = Math.min(keys.length, announced + ANNOUNCEMENTS_PER_FRAME);
    const start = out.openExt(Ext.Keys, at);
    let end = out.number(announced, out.number(this.firstId & 0xffff, start));
    for (let index = announced; index < last; index++) end = out.unbundled(keys[index] as string, end);
    this.announced = last;
    return out.closeExt(start, end);
  }

  /** Writes the key of a map. @throws OVERFLOW */
  write(out: ByteWriter, key: string, at: number): number {
    const index = this.indices[key];
    if (index === undefined || index === CANDIDATE) this.count(key, index);
    else if (index < this.announced) {
      out.require(at + 3);
      out.view.setUint8(at, Token.Key);
      out.view.setUint16(at + 1, this.firstId + index);
      return at + 3;
    }
    return out.key(key, at);
  }

  private count(key: string, index: number | undefined): void {
    const { indices } = this;
    if (index === CANDIDATE) indices[key] = this.keys.push(key) - 1;
    else if (this.candidatesLeft > 0 && this.size < KEYS_MAX && mayAnnounceKey(key)) {
      this.candidatesLeft--;
      this.size++;
      indices[key] = CANDIDATE;
    }
  }
}
