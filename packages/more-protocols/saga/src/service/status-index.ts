/** The ids of the stored sagas by status, in order. With it, neither a page of a list nor a count reads every saga. */

import { threshold } from '@troupe/protocol/internal';
import { OrderedKeys } from '@troupe/state-machine';
import { type OrchestratorState, SAGA_STATUSES, type SagaStatus } from '../index.ts';

const SAGAS_PER_TURN = threshold('saga.status-index.sagasPerTurn', 1_024, [1, 2, 5]);

const byStatus = <T>(create: () => T): Record<SagaStatus, T> =>
  Object.fromEntries(SAGA_STATUSES.map((status) => [status, create()])) as Record<SagaStatus, T>;

export class StatusIndex {
  readonly counts: Record<SagaStatus, number> = byStatus(() => 0);
  readonly #ids = byStatus(() => new OrderedKeys());
  readonly #statuses = new Map<string, SagaStatus>();
  readonly #runs: OrchestratorState['runs'];
  #isBuilt = false;

  constructor(runs: OrchestratorState['runs']) {
    this.#runs = runs;
  }

  get isBuilt(): boolean {
    return this.#isBuilt;
  }

  /** Adds the existing sagas in slices, the first of them synchronously. Report changes with `update` meanwhile. */
  async build(nextTurn: () => Promise<void>): Promise<void> {
    let count = 0;
    for (const id of this.#runs.keys().take(this.#runs.size)) {
      this.update(id);
      if (++count % SAGAS_PER_TURN.value === 0) await nextTurn();
    }
    this.#isBuilt = true;
  }

  /** Reads the stored status of a saga again, after it has been stored or forgotten. */
  update(id: string): void {
    const previous = this.#statuses.get(id);
    const status = this.#runs.get(id)?.stored?.status;
    if (status === previous) return;
    if (previous !== undefined) {
      this.#ids[previous].delete(id);
      this.counts[previous]--;
    }
    if (status === undefined) return void this.#statuses.delete(id);
    this.#statuses.set(id, status);
    this.#ids[status].add(id);
    this.counts[status]++;
  }

  /** Returns the first `limit` ids that sort after `after`. The status `null` selects every saga. */
  page(status: SagaStatus | null, after: string, limit: number): string[] {
    const statuses = status === null ? SAGA_STATUSES : [status];
    const ids = statuses.flatMap((each) => [...this.#ids[each].from(`${after}\0`).take(limit)]);
    return ids.sort().slice(0, limit);
  }
}
