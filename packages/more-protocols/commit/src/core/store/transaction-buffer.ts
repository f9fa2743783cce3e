/** The client's record of one attempt at a transaction: the versions that it read and the writes that it wants. */
import type { NodeId } from '@troupe/protocol';

/** The value of a key, or undefined if it is missing, and a number that changes with every write. */
export interface Versioned {
  readonly value: unknown;
  readonly version: number;
}

/** The part of a transaction that concerns one group. Writing undefined deletes the key. */
export interface StorePart {
  readonly reads: (readonly [key: string, version: number])[];
  readonly writes: (readonly [key: string, value: unknown])[];
}

/** FNV-1a over UTF-16 code units, with a final mix. It decides where keys are stored, so it must never change. */
export function hashOf(key: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Collects the reads and writes of a transaction on `transactionalStore` groups. */
export class TransactionBuffer {
  readonly #groups: readonly NodeId[];
  readonly #reads = new Map<string, Versioned>();
  readonly #writes = new Map<string, unknown>();

  /** @param groups all groups of the store, always in the same order */
  constructor(groups: readonly NodeId[]) {
    this.#groups = groups;
  }

  get isReadOnly(): boolean {
    return this.#writes.size === 0;
  }

  /** Returns the group that stores a key. */
  groupOf(key: string): NodeId {
    return this.#groups[hashOf(key) % this.#groups.length] as NodeId;
  }

  /** Returns the value that the transaction has already written or read, or undefined if it must ask the group. */
  find(key: string): { readonly value: unknown } | undefined {
    return this.#writes.has(key) ? { value: this.#writes.get(key) } : this.#reads.get(key);
  }

  /** Records a group's answer, and returns the value of the first read of that key, so that reads are repeatable. */
  read(key: string, answer: Versioned): unknown {
    if (!this.#reads.has(key)) this.#reads.set(key, answer);
    return this.#reads.get(key)?.value;
  }

  write(key: string, value: unknown): void {
    this.#writes.set(key, value);
  }

  /** Splits the transaction by group. */
  parts(): Map<NodeId, StorePart> {
    const parts = new Map<NodeId, StorePart>();
    const partOf = (key: string): StorePart => {
      const group = this.groupOf(key);
      const part = parts.get(group) ?? { reads: [], writes: [] };
      parts.set(group, part);
      return part;
    };
    for (const [key, { version }] of this.#reads) partOf(key).reads.push([key, version]);
    for (const [key, value] of this.#writes) partOf(key).writes.push([key, value]);
    return parts;
  }
}
