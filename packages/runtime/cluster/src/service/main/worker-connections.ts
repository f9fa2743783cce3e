/** Finds the worker nodes that other processes cannot reach, for example because the server limits its connections. */

import type { Kernel } from '@troupe/actors';
import type { BusState, ClusterNode } from '../node/cluster-node.ts';

/** The checks per `peerTimeout`. */
export const WORKER_CHECKS = 5;

export class WorkerConnections {
  private readonly kernel: Kernel;
  private readonly node: ClusterNode;
  private readonly onChange: () => void;
  /** For each worker, the consecutive checks at which only the main node was connected. */
  private readonly missed = new Map<number, number>();
  private readonly asking = new Set<number>();

  constructor(kernel: Kernel, node: ClusterNode, onChange: () => void) {
    this.kernel = kernel;
    this.node = node;
    this.onChange = onChange;
  }

  isReachable(index: number): boolean {
    return (this.missed.get(index) ?? 0) < WORKER_CHECKS;
  }

  /** Asks each worker for the state of its connection. A worker that is blocked keeps its last state. */
  check(): void {
    for (const index of this.kernel.nodes.othersUp()) {
      if (this.asking.has(index)) continue;
      this.asking.add(index);
      this.node.channel
        .call(index, { op: 'cluster-connection' })
        .then((state) => this.record(index, state as BusState))
        .catch(() => {})
        .finally(() => this.asking.delete(index));
    }
  }

  private record(index: number, state: BusState): void {
    const wasReachable = this.isReachable(index);
    if (state === 'connected') this.missed.delete(index);
    else if (this.node.bus.state === 'connected')
      this.missed.set(index, state === 'failed' ? WORKER_CHECKS : (this.missed.get(index) ?? 0) + 1);
    // An outage of the broker affects all threads alike.
    else if (wasReachable) this.missed.delete(index);
    if (wasReachable !== this.isReachable(index)) this.onChange();
  }
}
