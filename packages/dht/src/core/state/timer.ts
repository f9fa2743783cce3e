/** Sets the member's only timer. It fires every `retryTicks` while work is in progress, and rarely while the member is idle. */
import type { Ticks } from '@troupe/protocol';
import type { DhtState, Step } from './state.ts';

/** An idle member still sweeps expired values after this many periods. */
const IDLE_PERIODS_MAX = 10;

/** @param hasBacklog whether hints or expired values are waiting */
export function scheduleTick({ state, out, now }: Step, hasBacklog: boolean): void {
  const { settings, due, view, self } = state;
  const dueAt = Math.min(due.antiEntropy, view.active[0] === self ? due.purge : Infinity);
  const delay = hasBacklog || isBusy(state) ? 0 : Math.min(dueAt - now, IDLE_PERIODS_MAX * settings.retryTicks);
  state.isIdle = delay > settings.retryTicks;
  out.setTimer('tick', Math.max(delay, settings.retryTicks) as Ticks);
}

/** Returns an idle member to the short period if it has work. */
export function wakeIfBusy(step: Step, hasBacklog = false): void {
  if (step.state.isIdle && (hasBacklog || isBusy(step.state))) scheduleTick(step, true);
}

function isBusy({ batches, jobs, purge, view, journal }: DhtState): boolean {
  const isChanging = view.me === null || view.ring.next !== null;
  return batches.size > 0 || jobs.length > 0 || purge !== null || isChanging || journal.failure !== null;
}
