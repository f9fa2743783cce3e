/**
 * Decides which objects have a shape in a self-contained value. Only a list of keys that repeats within the value gets
 * one, so the bytes do not depend on earlier values, and irregular data costs almost no lookups.
 */

import { SHAPE_KEY_LENGTH_MAX, SHAPE_KEYS_MAX } from '../bytes/wire.ts';
import { type Shape, type ShapeSite, sameKeys } from '../values/shape-trie.ts';
import type { EncoderShapes } from './encoder-shapes.ts';
import type { ShapeWriter } from './shape-code.ts';

/** A value with no more objects than this has no shapes. */
const UNSHAPED_OBJECTS = 16;
/** A list of keys is announced at this use. An announcement costs about as much as a few objects with their keys. */
const USES_BEFORE_SHAPE = 4;
/** These bound the lists that are counted: in all, and with the same first key. */
const LISTS_MAX = { all: 1_024, alike: 8 } as const;

interface Candidate {
  readonly keys: readonly string[];
  uses: number;
  shape: Shape<ShapeWriter> | undefined;
}

export class ValueShapes {
  private readonly shapes: EncoderShapes;
  private objects = 0;
  /** By their first key. */
  private candidates: Map<string, Candidate[]> | undefined = undefined;

  constructor(shapes: EncoderShapes) {
    this.shapes = shapes;
  }

  /** Forgets the value, and its announcements. The shapes keep their generated code. */
  clear(): void {
    this.objects = 0;
    this.candidates = undefined;
    this.shapes.rollback(0);
  }

  /** Counts a use of these keys, and returns their shape if they have one. */
  find(site: ShapeSite<ShapeWriter>, keys: readonly string[]): Shape<ShapeWriter> | undefined {
    if (++this.objects <= UNSHAPED_OBJECTS || keys.length === 0 || keys.length > SHAPE_KEYS_MAX) return undefined;
    const candidate = this.candidateOf(keys);
    if (candidate === undefined || ++candidate.uses < USES_BEFORE_SHAPE) return undefined;
    if (candidate.shape === undefined) {
      if (keys.some((key) => key.length > SHAPE_KEY_LENGTH_MAX)) return undefined;
      candidate.shape = this.shapes.find(site, keys);
      // It has been seen before, so it is announced immediately.
      candidate.shape.uses ||= 1;
    }
    return (site.last = candidate.shape);
  }

  private candidateOf(keys: readonly string[]): Candidate | undefined {
    const candidates = (this.candidates ??= new Map<string, Candidate[]>());
    const alike = candidates.get(keys[0] as string);
    if (alike !== undefined) for (const each of alike) if (sameKeys(each.keys, keys)) return each;
    const candidate = { keys, uses: 1, shape: undefined };
    if (alike === undefined) {
      if (candidates.size < LISTS_MAX.all) candidates.set(keys[0] as string, [candidate]);
    } else if (alike.length < LISTS_MAX.alike) alike.push(candidate);
    return undefined;
  }
}
