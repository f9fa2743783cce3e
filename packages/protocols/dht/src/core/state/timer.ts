/** Sets the member's only timer. It fires every `retryTicks` while work is in progress, and rarely while the member is idle. */
import type { Ticks } from '@troupe/protocol';
import type { DhtState, Step } from './state.ts';

/** An idle member still sweeps expired values after this many periods. */
const IDLE_PERIODS_MAX = 10;

/** @param hasBacklog whether hints or expired values are waiting */
export function scheduleTick({ state, out, now }: Step, hasBacklog: boolean): void {
  const { settings, due, view, self } = state;
  const dueAt = Math.min(due.antiEntropy, view.active[0] === self ? due.purge : Infinity);
  state.isAsleep = maySleep(state);
  const delayMax = state.isAsleep ? Infinity : IDLE_PERIODS_MAX * settings.retryTicks;
  const delay = hasBacklog || isBusy(state) ? 0 : Math.min(dueAt - now, delayMax);
  state.isIdle = delay > settings.retryTicks;
  out.setTimer('tick', Math.max(delay, settings.retryTicks) as Ticks);
}

/** Returns an idle member to the short period if it has work. */
export function wakeIfBusy(step: Step, hasBacklog = false): void {
  const { state } = step;
  if (state.isIdle && (hasBacklog || isBusy(state) || (state.isAsleep && !maySleep(state)))) scheduleTick(step, true);
}

function maySleep({ isQuiescent, hasChanged, store, suspected, full }: DhtState): boolean {
  return isQuiescent && !hasChanged && store.expiries.size + suspected.length + full.length === 0;
}

function isBusy({ batches, jobs, purge, view, journal }: DhtState): boolean {
  const isChanging = view.me === null || view.ring.next !== null;
  return batches.size > 0 || jobs.length > 0 || purge !== null || isChanging || journal.failure !== null;
}
