/**
 * Finds the shape of an object, which is its ordered list of keys, by walking a trie. A site is a position in a
 * message, such as one field. It caches the last two shapes seen there, so a run of similar objects costs one pointer
 * comparison per key.
 */

import { SHAPE_KEY_LENGTH_MAX, SHAPE_KEYS_MAX } from '../bytes/wire.ts';

/** Bounds the trie, which the keys of dictionary-like objects would otherwise grow without limit. */
const CANDIDATE_NODES_MAX = 8192;

export class Shape<Code> {
  readonly keys: readonly string[];
  /** The id under which an encoder announced this shape, or -1. */
  id = -1;
  uses = 0;
  /** A function generated for objects of this shape. */
  code: Code | undefined = undefined;

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }
}

export class ShapeSite<Code> {
  last: Shape<Code> | undefined = undefined;
  other: Shape<Code> | undefined = undefined;
  /** Whether the encoder has seen an array at this site. The array's elements share the site. */
  hasList = false;
}

class Node<Code> {
  readonly children: Map<string, Node<Code>> = new Map();
  shape: Shape<Code> | undefined = undefined;
}

export class ShapeTrie<Code> {
  private root = new Node<Code>();
  private candidateNodes = 0;
  private readonly kept = new Set<Shape<Code>>();

  find(site: ShapeSite<Code>, keys: readonly string[]): Shape<Code> {
    const { last, other } = site;
    if (last !== undefined && sameKeys(last.keys, keys)) return last;
    if (other !== undefined && sameKeys(other.keys, keys)) {
      site.last = other;
      site.other = last;
      return other;
    }
    // Do not retain a dictionary's keys, which can be as large as its contents.
    if (!mayNameFields(keys)) return new Shape<Code>(keys);
    site.other = last;
    return (site.last = this.walk(keys));
  }

  /** Protects a shape from eviction for as long as it has an id. */
  keep(shape: Shape<Code>): void {
    this.kept.add(shape);
  }

  private walk(keys: readonly string[]): Shape<Code> {
    if (this.candidateNodes > CANDIDATE_NODES_MAX) this.forgetCandidates();
    const node = this.grow(keys);
    return (node.shape ??= new Shape<Code>(keys));
  }

  private grow(keys: readonly string[]): Node<Code> {
    let node = this.root;
    for (const key of keys) {
      let child = node.children.get(key);
      if (child === undefined) {
        child = new Node<Code>();
        node.children.set(key, child);
        this.candidateNodes++;
      }
      node = child;
    }
    return node;
  }

  /** Rebuilds the trie from the shapes that have ids. Evicted shapes that are still cached in sites keep working. */
  private forgetCandidates(): void {
    this.root = new Node();
    for (const shape of this.kept) {
      if (shape.id < 0) this.kept.delete(shape);
      else this.grow(shape.keys).shape = shape;
    }
    this.candidateNodes = 0;
  }
}

function mayNameFields(keys: readonly string[]): boolean {
  return keys.length <= SHAPE_KEYS_MAX && keys.every((key) => key.length <= SHAPE_KEY_LENGTH_MAX);
}

export function sameKeys(one: readonly string[], other: readonly string[]): boolean {
  const { length } = one;
  if (other.length !== length) return false;
  for (let index = 0; index < length; index++) if (one[index] !== other[index]) return false;
  return true;
}
