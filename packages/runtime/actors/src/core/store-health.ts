/** Reports the storage of a group member in `system.health`, whatever its protocol is. */

import type { Context } from '../api/context.ts';
import { plainError } from '../diagnostics/plain-error.ts';
import type { HealthState } from '../health/health-report.ts';
import { Monitor } from '../health/monitor.ts';

/** The last write of a store, if it failed. */
export interface FailedWrite {
  /** The error of the storage. */
  readonly error: unknown;
  /** The value of `ctx.now()` at the failure. */
  readonly at: number;
}

/** What a store's owner knows about it. */
export interface StoreCondition {
  /** Why the store is not open. */
  readonly problem?: string | undefined;
  /** The last write, if it failed. */
  readonly failedWrite?: FailedWrite | undefined;
}

/**
 * How long a failed write keeps the process not ready, in milliseconds. A process that gets no traffic may never write
 * again, so it must become ready without a successful write.
 */
const FAILURE_LASTS = 10_000;

/** Lists a store in `system.health` until the actor's incarnation ends. */
export function monitorStore(ctx: Context, name: string, condition: () => StoreCondition): void {
  const part = { type: 'store', name } as const;
  const { kernel } = ctx.cell;
  const check = () => {
    const [state, reason] = assess(condition(), kernel.timers.now());
    return { parts: [{ ...part, state, reason }] };
  };
  ctx.whenOver(kernel.use(Monitor).add(part, check));
}

function assess({ problem, failedWrite }: StoreCondition, now: number): [HealthState, string] {
  if (problem !== undefined) return ['not-ready', problem];
  if (failedWrite === undefined) return ['ok', 'It is open, and no write is failing.'];
  const state = now - failedWrite.at < FAILURE_LASTS ? 'not-ready' : 'degraded';
  return [state, `Its last write failed: ${plainError(failedWrite.error).message}`];
}
