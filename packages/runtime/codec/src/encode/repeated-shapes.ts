/**
 * Decides which objects have a shape in a stream of irregular data. Real data has thousands of key lists, and most of them
 * are rare. Such an object is written with its keys, and costs here one hash and no allocation. A key list becomes a
 * shape, which is announced and gets generated code, only by repeating.
 */

import { SHAPE_KEY_LENGTH_MAX, SHAPES_MAX } from '../bytes/wire.ts';
import type { HiddenClasses } from '../values/hidden-classes.ts';
import type { ValueInspector } from '../values/inspector.ts';
import { LISTINGS_PER_MODEL } from '../values/models.ts';
import { Shape, sameKeys } from '../values/shape-trie.ts';
import type { ShapeWriter } from './shape-code.ts';

/** A key list becomes a shape if it occurs this often within `BURST_OBJECTS` objects that have none. */
export const BURST_USES = 16;
const BURST_OBJECTS = 256;
/** A rarer key list becomes a shape after this many uses, which have by then cost about as much as compiling its code. */
const TOTAL_USES = 4_096;
/** A use outweighs this many other key lists in the same slot, so that a few frequent ones do not evict each other. */
const USE_WEIGHT = 4;
const WEIGHT_MAX = 16;
const SLOT_BITS = 8;
const SPREAD = 0x9e37_79b1 | 0;

interface Entry {
  readonly hash: number;
  readonly shape: Shape<ShapeWriter>;
  readonly next: Entry | undefined;
}

/** The shapes whose hashes begin with the same bits, and one key list that may become the next. */
class Slot {
  shapes: Entry | undefined = undefined;
  keys: readonly string[] = [];
  hash = 0;
  /** Other key lists wear this down before they take the slot. */
  weight = 0;
  uses = 0;
  burstUses = 0;
  burstStart = 0;
}

export class RepeatedShapes {
  private readonly slots: (Slot | undefined)[] = new Array<undefined>(1 << SLOT_BITS).fill(undefined);
  /** Counts the objects without a shape. It wraps around. */
  private objects = 0;
  private size = 0;
  declare private readonly inspector: ValueInspector;
  private classes: HiddenClasses | undefined = undefined;
  private listings = 0;

  /** An object with more keys has no shape. */
  declare private readonly keysMax: number;

  constructor(inspector: ValueInspector, keysMax: number) {
    this.keysMax = keysMax;
    this.inspector = inspector;
  }

  /**
   * Counts the keys of a plain object, if `for...in` is an exact and fast way to read it. Otherwise returns 0. That loop
   * allocates no list, but is slow for a hash table, and also visits inherited keys after the object's own.
   */
  countKeys(value: object): number {
    if (this.listings < LISTINGS_PER_MODEL && ++this.listings === LISTINGS_PER_MODEL)
      this.classes = this.inspector.hiddenClasses?.();
    if (this.classes?.isDescribed(value) !== true) return 0;
    let count = 0;
    for (const key in value) {
      // V8 removes this form of the check from the loop if the object inherits nothing.
      // biome-ignore lint/suspicious/noPrototypeBuiltins: `Object.hasOwn` stays a call.
      if (!Object.prototype.hasOwnProperty.call(value, key)) return 0;
      count++;
    }
    return count;
  }

  /** Counts a use of these keys, and returns their shape if they have one. */
  find(keys: readonly string[]): Shape<ShapeWriter> | undefined {
    if (keys.length === 0 || keys.length > this.keysMax) return undefined;
    // Reading characters is slow, so most keys contribute only their length.
    let hash =
      sample(keys[0] as string) ^
      (sample(keys[keys.length >> 1] as string) << 5) ^
      (sample(keys[keys.length - 1] as string) << 10);
    for (let index = 0; index < keys.length; index++) {
      const { length } = keys[index] as string;
      if (length > SHAPE_KEY_LENGTH_MAX) return undefined;
      hash = Math.imul(hash ^ length ^ (hash >>> 15), SPREAD);
    }
    // A small integer needs no allocation.
    hash >>>= 2;
    const slot = (this.slots[hash >> (30 - SLOT_BITS)] ??= new Slot());
    for (let entry = slot.shapes; entry !== undefined; entry = entry.next)
      if (entry.hash === hash && sameKeys(entry.shape.keys, keys)) return entry.shape;
    return this.size < SHAPES_MAX && this.isDue(slot, hash, keys) ? this.add(slot, hash, keys) : undefined;
  }

  private isDue(slot: Slot, hash: number, keys: readonly string[]): boolean {
    const now = (this.objects = (this.objects + 1) & 0x3fff_ffff);
    if (slot.hash !== hash || !sameKeys(slot.keys, keys)) {
      if (slot.weight-- > 0) return false;
      slot.keys = keys;
      slot.hash = hash;
      slot.weight = slot.uses = slot.burstUses = 0;
    }
    slot.weight = Math.min(slot.weight + USE_WEIGHT, WEIGHT_MAX);
    if (slot.burstUses === 0 || ((now - slot.burstStart) & 0x3fff_ffff) > BURST_OBJECTS) {
      slot.burstStart = now;
      slot.burstUses = 0;
    }
    return ++slot.burstUses === BURST_USES || ++slot.uses === TOTAL_USES;
  }

  private add(slot: Slot, hash: number, keys: readonly string[]): Shape<ShapeWriter> {
    const shape = new Shape<ShapeWriter>(keys);
    // It has been seen before, so it is announced immediately.
    shape.uses = 1;
    slot.shapes = { hash, shape, next: slot.shapes };
    slot.weight = 0;
    this.size++;
    return shape;
  }
}

function sample(key: string): number {
  return key.length === 0 ? 0 : key.charCodeAt(0) ^ (key.charCodeAt(key.length - 1) << 8);
}
