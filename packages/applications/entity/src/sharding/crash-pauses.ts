/**
 * Keeps shards off a worker that has no restart left. Otherwise a handler that ends its thread would stop every worker
 * permanently.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';

/** The longest pause, in milliseconds. A worker that would have to wait longer risks its last incarnation instead. */
const PAUSE_MAX = 60_000;
/** Covers the difference between this clock and the node supervisor's, in milliseconds. */
const MARGIN = 100;

export class CrashPauses {
  private readonly kernel: BareKernel;
  private readonly onResumed: () => void;
  /** The times of each node's exits within its `restartPeriod`, oldest first. */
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
    const policy = nodes.restartPolicies.get(node);
    if (isFinal || policy === undefined) return void this.exits.delete(node);
    const { restarts, restartPeriod } = policy;
    const now = timers.now();
    const exits = [...(this.exits.get(node) ?? []), now].filter((at) => now - at <= restartPeriod).slice(-restarts);
    this.exits.set(node, exits);
    const delay = Math.ceil((exits[0] as number) + restartPeriod - now) + MARGIN;
    if (exits.length < restarts || delay > PAUSE_MAX + MARGIN || !mayBlameEntities(this.kernel, node)) return;
    host.log.warn({ node: nodes.nameOf(node), delay }, 'a node keeps crashing, and hosts no entities during the delay');
    const resume = (): void => {
      this.paused.delete(node);
      this.onResumed();
    };
    this.paused.set(node, timers.after(delay, resume));
  }
}

/**
 * Returns whether an entity may have caused a node's last exit. Entities run outside the turns of actors, so they did not
 * cause an exit in an actor's code, unless they had used up the memory.
 */
export function mayBlameEntities({ nodes }: BareKernel, node: number): boolean {
  const reason = nodes.reason(node) ?? '';
  if (/^it was (killed|removed)/.test(reason)) return false;
  return nodes.exitedInActor.get(node) !== true || reason.startsWith('it ran out of memory');
}
