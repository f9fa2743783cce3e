/** The main node's list of the work that this process has met and cannot do. It is published with the catalogue. */

import type { BareKernel } from '@troupe/actors/host';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { keyOf } from '../routing/catalogue.ts';
import { type Catalogue, type Need, REQUIRED } from '../routing/placement.ts';

/** How long a need keeps its type away from this process after it was last met, in milliseconds. */
const RETENTION = 600_000;
/** The time that saved work may take beyond its delay to be tried again. */
const RETRY_MARGIN = 10_000;
/** The needs that were met longest ago are dropped first. */
const NEEDS_MAX: Threshold = threshold('entity.needs.needsMax', 64, [2, 5]);

interface Entry {
  readonly need: Need;
  readonly until: number;
  /** The time by which saved work will have reported the need again, if it still waits. */
  readonly savedUntil: number;
}

export class Needs {
  private readonly kernel: BareKernel;
  private readonly entries = new Map<string, Entry>();
  private readonly required: readonly Need[];

  constructor(kernel: BareKernel, { definitions }: Catalogue) {
    this.required = definitions.flatMap(([type, , handlers]) =>
      handlers.filter((handler) => handler.startsWith(REQUIRED)).map((handler) => ({ type, handler })),
    );
    this.kernel = kernel;
  }

  get all(): Need[] {
    const now = this.kernel.timers.now();
    for (const [key, { until }] of this.entries) if (until <= now) this.entries.delete(key);
    const met = Array.from(this.entries.values(), ({ need, savedUntil }) => ({ ...need, isSaved: savedUntil > now }));
    return [...this.required, ...met];
  }

  /**
   * @param retryIn The delay after which saved work is tried again. A call has none.
   * @returns whether saved work has only now begun to wait for it
   */
  add(need: Need, retryIn: number | undefined): boolean {
    const { entries } = this;
    const [key, now] = [keyOf(need), this.kernel.timers.now()];
    const before = entries.get(key)?.savedUntil ?? 0;
    const savedUntil = retryIn === undefined ? before : Math.max(before, now + retryIn + RETRY_MARGIN);
    entries.set(key, { need, until: Math.max(now + RETENTION, savedUntil), savedUntil });
    if (entries.size > NEEDS_MAX.value)
      entries.delete([...entries].reduce((a, b) => (b[1].until < a[1].until ? b : a))[0]);
    return retryIn !== undefined && before <= now;
  }
}
