/** When periodic work is due, and the earliest and the latest time for a member's next tick. */

import type { Entry } from '@troupe/dht';
import { SWEPT_KEYS_MAX } from '../../../../packages/dht/src/core/state/expiry.ts';
import { expiresAt } from '../reference/versions.ts';
import { check } from '../run.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';

const PROPERTY = PROPERTIES.timer;

type Work = 'antiEntropyTicks' | 'purgeTicks';

export class TimerRules {
  readonly #member: Expected;
  readonly #due = { antiEntropyTicks: 0, purgeTicks: 0 };
  #activeAt = 0;
  #isQuiet = false;
  #latest = Infinity;
  /** The number of consecutive sweeps that left an expired value and removed none. */
  #vainSweeps = 0;
  #hasExpired = false;
  #maySweepInParts = false;

  constructor(member: Expected) {
    this.#member = member;
  }

  isDue(work: Work): boolean {
    return this.#member.now >= this.#due[work];
  }

  restart(work: Work): void {
    this.#due[work] = this.#member.now + this.#member.settings[work] * (this.#isQuiet ? 20 : 1);
  }

  /** A member slows down after 50 uneventful periods, and catches up as soon as anything happens. */
  onTick(): void {
    const member = this.#member;
    const { now, suspected, tombstones } = member;
    if (member.hasActivity || this.#isChanging || suspected.length + tombstones.size > 0) {
      if (this.#isQuiet) Object.assign(this.#due, { antiEntropyTicks: now, purgeTicks: now });
      this.#activeAt = now;
    }
    member.hasActivity = false;
    this.#isQuiet = now >= this.#activeAt + 50 * member.settings.retryTicks;
    if (this.#isQuiet) member.history.reach('a member slows down');
    this.#latest = Infinity;
  }

  /** A sweep may stop early only if the store is large. */
  onSweep(): void {
    const member = this.#member;
    const { store, accessed } = member.actual;
    const swept = accessed?.changed ?? [];
    for (const key of swept) member.read(key);
    this.#hasExpired = member.expiring
      .values()
      .some((key) => expiresAt(member.entries.get(key) as Entry) <= member.now);
    this.#vainSweeps = this.#hasExpired && swept.length === 0 ? this.#vainSweeps + 1 : 0;
    const mayStop = this.#maySweepInParts && this.#vainSweeps <= store.leaves.length;
    check(PROPERTY, 'values expire without a read', !this.#hasExpired || mayStop);
    check(PROPERTY, 'past expiries are forgotten', mayStop || store.expiries.values().every((at) => at > member.now));
  }

  endStep(isTick: boolean, hasRequests: boolean, tickAt: number): void {
    const member = this.#member;
    const {
      now,
      settings: { retryTicks },
      hints,
      expiring,
      suspected,
      full,
    } = member;
    const isBusy = hasRequests || this.#isChanging || this.#hasExpired || hints.size > 0 || member.diskFailure !== null;
    const isAlert = !this.#isQuiet || member.hasActivity || expiring.size + suspected.length + full.size > 0;
    const dueAt = Math.min(
      this.#due.antiEntropyTicks,
      member.active[0] === member.self ? this.#due.purgeTicks : Infinity,
    );
    const neededAt = Math.max(
      now + retryTicks,
      isBusy ? 0 : Math.min(dueAt, isAlert ? now + 10 * retryTicks : Infinity),
    );
    // Waking sets the timer again, which can delay a distant tick by one period.
    this.#latest = Math.min(this.#latest, isBusy ? neededAt : neededAt + retryTicks);
    check(PROPERTY, 'the next tick is in time', tickAt <= Math.min(this.#latest, neededAt), tickAt);
    // The member may watch for the expiry of a value that has been replaced, and may resume a sweep.
    const hasExpiries = member.actual.store.expiries.size > 0;
    const mayBeEarly = this.#maySweepInParts || (hasExpiries && !isAlert);
    check(PROPERTY, 'no tick is needless', !isTick || mayBeEarly || tickAt === neededAt, tickAt);
    this.#maySweepInParts = hasExpiries && member.entries.size >= SWEPT_KEYS_MAX.value;
  }

  get #isChanging(): boolean {
    return this.#member.me === undefined || this.#member.ring.next !== null;
  }
}
