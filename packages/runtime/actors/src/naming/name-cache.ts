/**
 * Answers a worker's lookups without the main node.
 *
 * Names hash to slots in shared memory. Each slot counts the names that the main node has for it, so that most absent
 * names need no request. It also has a version, which any node advances to invalidate the cached refs of that slot.
 */

import { hashKey } from '@troupe/hash-ring';
import type { ActorRef } from '../send/ref.ts';

/** A full cache is emptied. */
const NAMES_MAX = 16_384;
/** The words of a slot. */
const VERSION = 0;
const COUNT = 1;

/** The size of `Host.nameSlots`. The operating system provides only the pages that are used. */
export const NAME_SLOTS_BYTES: number = 2 ** 16 * 2 * Int32Array.BYTES_PER_ELEMENT;

export class NameCache {
  private readonly words: Int32Array;
  private readonly refs = new Map<
    string,
    { readonly ref: ActorRef; readonly slot: number; readonly version: number }
  >();

  constructor(words: Int32Array) {
    this.words = words;
  }

  get(name: string): ActorRef | undefined {
    const entry = this.refs.get(name);
    if (entry === undefined || entry.version === Atomics.load(this.words, entry.slot + VERSION)) return entry?.ref;
    this.refs.delete(name);
    return undefined;
  }

  /** Returns true only if the main node does not have the name. */
  isAbsent(name: string): boolean {
    return Atomics.load(this.words, this.slotOf(name) + COUNT) === 0;
  }

  /** Looks a name up. The result stays valid until the name changes, even if that happens during the lookup. */
  async fill(name: string, lookup: () => Promise<ActorRef | undefined>): Promise<ActorRef | undefined> {
    const slot = this.slotOf(name);
    const version = Atomics.load(this.words, slot + VERSION);
    const ref = await lookup();
    if (this.refs.size >= NAMES_MAX) this.refs.clear();
    if (ref !== undefined) this.refs.set(name, { ref, slot, version });
    return ref;
  }

  /** @param change On the main node, the number of records of the name that it has added or removed. */
  invalidate(name: string, change = 0): void {
    const slot = this.slotOf(name);
    Atomics.add(this.words, slot + VERSION, 1);
    if (change !== 0) Atomics.add(this.words, slot + COUNT, change);
  }

  private slotOf(name: string): number {
    return (hashKey(name) << 1) & (this.words.length - 1);
  }
}
