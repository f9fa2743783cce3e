/**
 * The shapes that an encoder has announced in its stream.
 *
 * A shape is announced only the second time it is seen. Otherwise, dictionaries with unique keys would fill the table.
 */

import { SHAPES_MAX, Token } from '../bytes/wire.ts';
import { Shape, type ShapeSite, ShapeTrie } from '../values/shape-trie.ts';
import type { ShapeWriter } from './shape-code.ts';

/** Stores an encoder's shape announcements, so that a new decoder can read them and join the stream later. */
export interface AnnouncementLog {
  /**
   * Stores `record`, a frame that announces one shape. Returns false if the log is full, which cancels the
   * announcement.
   */
  append(record: Uint8Array): boolean;
  /** Removes every announcement after the first `mark`. */
  rewind(mark: number): void;
}

/** The placeholder shape of an empty object, which is always written as a map. */
const NO_SHAPE: Shape<ShapeWriter> = new Shape([]);

export class EncoderShapes {
  private readonly trie = new ShapeTrie<ShapeWriter>();
  private readonly announced: Shape<ShapeWriter>[] = [];
  private max = SHAPES_MAX;
  /** Stores announcements for future decoders. */
  log: AnnouncementLog | undefined = undefined;
  /** The number of announced shapes. It is a plain field because it is read for every frame. */
  size = 0;

  /** Returns the shape with these keys. Its id is -1 if it has not been announced. */
  find(site: ShapeSite<ShapeWriter>, keys: readonly string[]): Shape<ShapeWriter> {
    return keys.length === 0 ? NO_SHAPE : this.trie.find(site, keys);
  }

  /** Returns whether to announce this shape now, and assigns its id if so. */
  announce(shape: Shape<ShapeWriter>): boolean {
    if (shape === NO_SHAPE || this.announced.length >= this.max) return false;
    if (shape.uses === 0) {
      shape.uses = 1;
      return false;
    }
    shape.id = this.size++;
    this.announced.push(shape);
    this.trie.keep(shape);
    return true;
  }

  /**
   * Logs the newest shape's announcement, followed by an object whose fields are all `null`. If the log is full, undoes
   * the announcement, disables further ones and returns false.
   */
  keep(announcement: Uint8Array): boolean {
    if (this.log === undefined) return true;
    const { length } = this.announced;
    const fields = this.announced[length - 1]?.keys.length ?? 0;
    const record = new Uint8Array(announcement.length + fields).fill(Token.Nil);
    record.set(announcement);
    if (this.log.append(record)) return true;
    this.max = length - 1;
    this.rollback(this.max);
    return false;
  }

  /**
   * Makes all shapes be announced again under new ids. A decoder that missed an announcement would misread a reused id.
   */
  forget(): void {
    for (const shape of this.announced) shape.id = -1;
  }

  /** Undoes every announcement after the first `size`. */
  rollback(size: number): void {
    for (; this.size > size; this.size--) {
      const last = this.announced.pop();
      if (last !== undefined) last.id = -1;
    }
    this.log?.rewind(size);
  }
}
