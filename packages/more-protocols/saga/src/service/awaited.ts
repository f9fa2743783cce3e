/**
 * Keeps the outcomes of sagas whose callers were told to call again. A busy caller may do so only after its saga has
 * finished and been forgotten by the log.
 */
import type { Scheduler } from '@troupe/service-kit';
import type { SagaRecord } from '../index.ts';

const KEEP_MILLISECONDS = 60_000;

export class AwaitedOutcomes {
  readonly #clock: Pick<Scheduler, 'now'>;
  /** Sorted by `until`. */
  readonly #awaited = new Map<string, { readonly until: number; outcome?: SagaRecord }>();

  constructor(clock: Pick<Scheduler, 'now'>) {
    this.#clock = clock;
  }

  /** Expects further calls for these sagas, and drops those that have not been called for. */
  expect(ids: Iterable<string>): void {
    const now = this.#clock.now();
    for (const id of ids) {
      this.#awaited.delete(id);
      this.#awaited.set(id, { until: now + KEEP_MILLISECONDS });
    }
    for (const [id, { until }] of this.#awaited) {
      if (until > now) return;
      this.#awaited.delete(id);
    }
  }

  onFinished(saga: SagaRecord): void {
    const awaited = this.#awaited.get(saga.id);
    if (awaited !== undefined) awaited.outcome = saga;
  }

  find(id: string): SagaRecord | undefined {
    return this.#awaited.get(id)?.outcome;
  }
}
