/**
 * Tracks how close each node is to its restart limit. A service's member may end its thread whenever it replays its log,
 * so it stays off a node that has no restart left. The node and its other actors would otherwise stop permanently.
 */
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { RECOVERY_MAX } from '../nodes/recovery.ts';

/** Covers the difference between this clock and the node supervisor's. */
const MARGIN: Milliseconds = 100;

export class RestartBudget {
  private readonly kernel: Pick<Kernel, 'nodes' | 'timers'>;
  /** The times of each node's latest exits, oldest first. */
  private readonly exits = new Map<number, Milliseconds[]>();

  constructor(kernel: Pick<Kernel, 'nodes' | 'timers'>) {
    this.kernel = kernel;
  }

  /** Counts an exit. Returns the time until the node can afford another, or 0 if members should not wait for that. */
  onExit(node: number): Milliseconds {
    const { nodes, timers } = this.kernel;
    const policy = nodes.restartPolicies.get(node);
    if (policy === undefined || nodes.isGone(node)) {
      this.exits.delete(node);
      return 0;
    }
    const now = timers.now();
    const exits = [...(this.exits.get(node) ?? []), now].filter((at) => now - at <= policy.restartPeriod);
    this.exits.set(node, exits);
    const oldest = exits.at(-policy.restarts);
    // Neither one crash nor `system.kill` suggests that the next start will crash.
    if (oldest === undefined || exits.length === 1 || nodes.reason(node)?.startsWith('it was killed')) return 0;
    const delay = Math.ceil(oldest + policy.restartPeriod - now) + MARGIN;
    return delay < RECOVERY_MAX ? delay : 0;
  }
}
