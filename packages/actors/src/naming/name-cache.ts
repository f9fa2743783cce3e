/** A worker's cache of the names that it has looked up. Any node empties all caches by advancing a shared counter. */

import type { ActorRef } from '../send/ref.ts';

/** A full cache is emptied. */
const NAMES_MAX = 16_384;

export class NameCache {
  private readonly counter: Int32Array;
  private readonly refs = new Map<string, ActorRef>();
  private version = 0;

  constructor(counter: Int32Array) {
    this.counter = counter;
  }

  get(name: string): ActorRef | undefined {
    const version = Atomics.load(this.counter, 0);
    if (version !== this.version || this.refs.size >= NAMES_MAX) this.refs.clear();
    this.version = version;
    return this.refs.get(name);
  }

  /** Keeps the result of a lookup that began after `get`, unless a name has changed in the meantime. */
  async fill(name: string, lookup: Promise<ActorRef | undefined>): Promise<ActorRef | undefined> {
    const { version } = this;
    const ref = await lookup;
    if (ref !== undefined && version === this.version) this.refs.set(name, ref);
    return ref;
  }

  invalidate(): void {
    Atomics.add(this.counter, 0, 1);
  }
}
