/**
 * Learns whether every party runs this release, so that a handle sends nothing on which replicas of two releases would
 * differ. Each replica is asked when its link connects. Release 0.8 drops the request.
 *
 * A party that is down cannot object, so a quorum decides, unless a party has reported an earlier release. The decision
 * for this release is final, because a faulty party could otherwise change the handle's rules at will.
 */
import type { Cancel, Scheduler } from '@troupe/service-kit';
import type { Dialer } from '../links/dialer.ts';
import { fieldsOf } from '../reports.ts';

/** The request, and the answer of this release. */
export const RELEASE_REPORT = { kind: 'release', level: 9 } as const;
/** How long the other parties may take after a quorum has answered. @units milliseconds */
const GRACE = 1_000;
const ANSWER_TIMEOUT = 10_000;

/** What a handle knows about the releases of its group. */
export interface Releases {
  /** Whether every member runs release 0.9 or later. It is undefined until that is known. */
  areCurrent(): boolean | undefined;
  /** Calls `listener` once, when `areCurrent` becomes known. */
  whenKnown?(listener: () => void): void;
}

export class PartyReleases implements Releases {
  readonly #scheduler: Scheduler;
  /** The number of other parties that complete a quorum. */
  readonly #needed: number;
  readonly #isCurrent = new Map<Dialer, boolean>();
  /** The parties whose first connection or answer is still due. */
  readonly #awaited: Set<Dialer>;
  readonly #listeners = new Set<() => void>();
  readonly #timers = new Set<Cancel>();
  #verdict: boolean | undefined;

  /** Create it before any dialer can have connected. */
  constructor(scheduler: Scheduler, dialers: readonly Dialer[], needed: number) {
    this.#scheduler = scheduler;
    this.#needed = needed;
    this.#awaited = new Set(dialers);
    for (const dialer of dialers) {
      dialer.onConnected.add(() => void this.#ask(dialer));
      void dialer.attempted.then(() => dialer.problem !== undefined && this.#onOutcome(dialer));
    }
  }

  areCurrent(): boolean | undefined {
    return this.#verdict;
  }

  whenKnown(listener: () => void): void {
    this.#listeners.add(listener);
  }

  close(): void {
    for (const cancel of this.#timers) cancel();
    this.#awaited.clear();
  }

  async #ask(dialer: Dialer): Promise<void> {
    if (this.#verdict === true) return;
    const reply = await dialer.request({ kind: RELEASE_REPORT.kind }, ANSWER_TIMEOUT).catch(() => undefined);
    if (reply !== undefined) this.#isCurrent.set(dialer, Number(fieldsOf(reply)['level']) >= RELEASE_REPORT.level);
    // A link that stays up would never be asked again.
    else if (dialer.problem === undefined) this.#after(GRACE, () => void this.#ask(dialer));
    this.#onOutcome(dialer);
  }

  #after(delay: number, run: () => void): void {
    const cancel = this.#scheduler.after(delay, () => {
      this.#timers.delete(cancel);
      run();
    });
    this.#timers.add(cancel);
  }

  #onOutcome(dialer?: Dialer): void {
    if (dialer === undefined) this.#awaited.clear();
    else this.#awaited.delete(dialer);
    if (this.#verdict === true) return;
    const areCurrent = this.#isCurrent.values().every(Boolean);
    if (areCurrent && this.#isCurrent.size < this.#needed) return;
    if (areCurrent && this.#awaited.size > 0) return this.#after(GRACE, () => this.#onOutcome());
    this.#verdict = areCurrent;
    for (const listener of this.#listeners) listener();
    this.#listeners.clear();
  }
}
