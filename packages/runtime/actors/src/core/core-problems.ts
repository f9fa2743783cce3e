/** Logs the failures of a core that no caller awaits, and lists them in `system.health` while they last. */

import type { Context } from '../api/context.ts';
import { Monitor } from '../health/monitor.ts';

/** The current problems of one member, at most one for each topic. */
export class CoreProblems {
  private readonly ctx: Context;
  /** By topic: removes the problem from the health report. */
  private readonly removers = new Map<string, () => void>();

  constructor(ctx: Context) {
    this.ctx = ctx;
  }

  /** An empty `detail` ends the problem. A problem that repeats is logged once. */
  report(topic: string, detail: string): void {
    const { cell, log } = this.ctx;
    this.removers.get(topic)?.();
    const isKnown = this.removers.delete(topic);
    if (detail === '') return;
    if (!isKnown) log.error({ topic }, detail);
    const part = { type: 'service', kind: 'core', name: `${cell.ref.name ?? cell}: ${topic}` } as const;
    const check = () => ({ parts: [{ ...part, state: 'degraded', reason: detail } as const] });
    this.removers.set(topic, cell.kernel.use(Monitor).add(part, check));
  }

  clear(): void {
    for (const topic of [...this.removers.keys()]) this.report(topic, '');
  }
}
