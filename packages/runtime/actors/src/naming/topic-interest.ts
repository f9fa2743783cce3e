/**
 * Tells a publisher which nodes of its process may have subscribers, so that the others neither receive its payloads
 * nor slow it down.
 *
 * Topics hash to bits in shared memory, one set of bits for each node. A subscription is therefore visible to every
 * thread as soon as it is made. Bits are never cleared, because a false positive costs only a message.
 *
 * `spawn` resolves before the `started` hook has run, and the caller may publish next. A node therefore receives all
 * topics while it has such a hook to run.
 */

import { hashKey } from '@troupe/hash-ring';
import { type Cell, Flag } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { NODES_MAX } from '../nodes/nodes.ts';

/** A node's first word is 1 while it receives all topics. The others hold the bits. */
const WORDS_PER_NODE = 2_048;

/** The size of `Host.topicSlots`. The operating system provides only the pages that are used. */
export const TOPIC_SLOTS_BYTES: number = (NODES_MAX + 1) * WORDS_PER_NODE * Int32Array.BYTES_PER_ELEMENT;

export class TopicInterest {
  private readonly kernel: Kernel;
  private readonly words: Int32Array;
  /** The actors whose `started` hook may not have run yet. */
  private starting: Cell[] = [];
  /** Caches the last hash. Consecutive payloads usually have the same topic. */
  private lastTopic = '';
  private lastHash = 0;

  constructor(kernel: Kernel, words: Int32Array) {
    this.kernel = kernel;
    this.words = words;
    // The node's previous incarnation may have exited in a hook.
    this.update();
    kernel.lifecycle.onStartQueued = (cell) => {
      if (this.starting.push(cell) === 1) this.update();
    };
  }

  add(topic: string): void {
    const hash = this.hashOf(topic);
    Atomics.or(this.words, wordOf(this.kernel.index, hash), 1 << hash);
  }

  /** Returns false only if the node has never had a subscriber of the topic, and is not starting an actor. */
  mayHave(node: number, topic: string): boolean {
    // Read this word first, because the node clears it after it has set the bit.
    if (Atomics.load(this.words, node * WORDS_PER_NODE) !== 0) return true;
    const hash = this.hashOf(topic);
    return (Atomics.load(this.words, wordOf(node, hash)) & (1 << hash)) !== 0;
  }

  private update(): void {
    const { host, index, nodes } = this.kernel;
    const isStarting = this.starting.length > 0;
    Atomics.store(this.words, index * WORDS_PER_NODE, isStarting ? 1 : 0);
    if (!isStarting || nodes.isClosed) return;
    host.turns.later(() => {
      this.starting = this.starting.filter((cell) => cell.isRunnable && (cell.flags & Flag.Urgent) !== 0);
      this.update();
    });
  }

  private hashOf(topic: string): number {
    if (topic !== this.lastTopic) {
      this.lastTopic = topic;
      this.lastHash = hashKey(topic);
    }
    return this.lastHash;
  }
}

/** The low five bits of the hash select the bit. */
const wordOf = (node: number, hash: number): number =>
  node * WORDS_PER_NODE + 1 + ((hash >>> 5) % (WORDS_PER_NODE - 1));
