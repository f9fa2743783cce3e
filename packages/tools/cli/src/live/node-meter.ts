/** Computes per-node rates from successive readings of a system's counters. */

import type { Counters, System, SystemEvent } from '@troupe/actors';

/** The state of one node, as returned by `NodeMeter.read`. */
export interface NodeReading {
  /** The node's name. */
  readonly node: string;
  /** Whether the node is running. */
  readonly isUp: boolean;
  /** Messages handled per second since the previous reading. */
  readonly messagesPerSecond: number;
  /** The number of messages queued in the node's mailboxes. */
  readonly depth: number;
  /** How often the node has restarted since the meter was created. */
  readonly restarts: number;
}

/** The part of `System` that `NodeMeter` uses. */
export interface Metered extends Pick<System, 'nodes' | 'counters'> {
  /** Subscribes to system events. Returns a function that unsubscribes. */
  onEvent(listener: (event: SystemEvent) => void): () => void;
}

/** Measures the throughput, queue depth and restarts of each node of a system. */
export class NodeMeter implements Disposable {
  private readonly system: Metered;
  private readonly now: () => number;
  private readonly unsubscribe: () => void;
  private readonly restarts = new Map<string, number>();
  /** Per node, the messages that were queued when its thread exited. They will never be handled. */
  private readonly lost = new Map<string, number>();
  private last: ReadonlyMap<string, Counters>;
  private lastAt: number;

  /** @param now A monotonic clock, in milliseconds. */
  constructor(system: Metered, now: () => number = () => performance.now()) {
    this.system = system;
    this.now = now;
    this.last = system.counters();
    this.lastAt = now();
    this.unsubscribe = system.onEvent(({ type, node }) => {
      if (type === 'node-up') this.restarts.set(node, (this.restarts.get(node) ?? 0) + 1);
      if (type === 'node-down') this.lost.set(node, waiting(system.counters().get(node)));
    });
  }

  /** Returns one reading per node. Rates cover the time since the previous call, or since the meter was created. */
  read(): NodeReading[] {
    const at = this.now();
    const seconds = Math.max(at - this.lastAt, 1) / 1_000;
    const up = new Set(this.system.nodes);
    const counters = this.system.counters();
    const readings = [...counters].map(([node, counted]) => ({
      node,
      isUp: up.has(node),
      messagesPerSecond: Math.max(0, counted.ended - (this.last.get(node)?.ended ?? 0)) / seconds,
      // Another thread updates the counters one at a time, so they can briefly disagree.
      depth: Math.max(0, waiting(counted) - (this.lost.get(node) ?? 0)),
      restarts: this.restarts.get(node) ?? 0,
    }));
    this.last = counters;
    this.lastAt = at;
    return readings;
  }

  /** Unsubscribes from the system's events. */
  [Symbol.dispose](): void {
    this.unsubscribe();
  }
}

function waiting(counters: Counters | undefined): number {
  return counters === undefined ? 0 : counters.enqueued - counters.begun;
}
