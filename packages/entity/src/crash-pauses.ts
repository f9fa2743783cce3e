/**
 * Keeps shards off a worker that has no restart left. Otherwise a handler that ends its thread would stop every worker
 * permanently, and then end the process on the main node.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';

/** The default `restarts` and `restartPeriod` of a node. The kernel does not know a node's own settings. */
const RESTARTS = 5;
const RESTART_PERIOD = 10_000;
/** Covers the difference between this clock and the node supervisor's, in milliseconds. */
const MARGIN = 100;

export class CrashPauses {
  private readonly kernel: BareKernel;
  private readonly onResumed: () => void;
  /** The times of each node's last exits, oldest first. */
  private readonly exits = new Map<number, number[]>();
  private readonly paused = new Map<number, Timer>();

  constructor(kernel: BareKernel, onResumed: () => void) {
    this.kernel = kernel;
    this.onResumed = onResumed;
  }

  has(node: number): boolean {
    return this.paused.has(node);
  }

  nodes(): Iterable<number> {
    return this.paused.keys();
  }

  /** Counts an exit, and pauses the node until it could restart once more. */
  onExit(node: number, isFinal: boolean): void {
    const { timers, nodes, host } = this.kernel;
    timers.cancel(this.paused.get(node));
    this.paused.delete(node);
    if (isFinal) return void this.exits.delete(node);
    const exits = [...(this.exits.get(node) ?? []), timers.now()].slice(-RESTARTS);
    this.exits.set(node, exits);
    const delay = Math.ceil((exits[0] as number) + RESTART_PERIOD + MARGIN - timers.now());
    // No handler is to blame for `system.kill`.
    if (exits.length < RESTARTS || delay <= 0 || nodes.reason(node)?.startsWith('it was killed')) return;
    host.log.warn({ node: nodes.nameOf(node), delay }, 'a node keeps crashing, and hosts no entities during the delay');
    const resume = (): void => {
      this.paused.delete(node);
      this.onResumed();
    };
    this.paused.set(node, timers.after(delay, resume));
  }
}
