/** The metrics of embedded locks. The handles of one node share them. The Raft group reports itself. */
import type { Series } from '@troupe/actors/host';
import { type Lifetime, seriesOf } from '@troupe/service-kit';

export interface LockMetrics {
  /** The calls that wait for a lock now. */
  readonly waiting: Series;
  /** The wait of calls that got their lock. */
  readonly granted: Series;
  /** The wait of calls that timed out, were cancelled, failed or found the lock taken. */
  readonly denied: Series;
  /** The locks that were lost while they were held. */
  readonly lost: Series;
}

export function lockMetrics(lifetime: Lifetime): LockMetrics {
  return {
    waiting: seriesOf(lifetime, 'lock', 'troupe.lock.waiting'),
    granted: seriesOf(lifetime, 'lock', 'troupe.lock.wait.duration', { outcome: 'granted' }),
    denied: seriesOf(lifetime, 'lock', 'troupe.lock.wait.duration', { outcome: 'denied' }),
    lost: seriesOf(lifetime, 'lock', 'troupe.lock.lost'),
  };
}

/** Counts a call as waiting, and returns the function that records the end of its wait. */
export function beginWait(metrics: LockMetrics, clock: { now(): number }): (outcome: 'granted' | 'denied') => void {
  const begin = clock.now();
  metrics.waiting.value++;
  return (outcome) => {
    metrics.waiting.value--;
    metrics[outcome].observe(clock.now() - begin);
  };
}
