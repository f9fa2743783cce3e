import { StateCopies } from '@troupe/replication';
import type { Applying } from '@troupe/state-machine';

/** The backups that a replica is serving. Each client has its own, so that it cannot end or evict those of another. */
export class ClientCopies {
  readonly #byClient = new Map<string, StateCopies>();

  of(client: string): StateCopies {
    const copies = this.#byClient.get(client) ?? new StateCopies();
    this.#byClient.set(client, copies);
    return copies;
  }

  dropIdle(at: Applying): void {
    for (const copies of this.#byClient.values()) copies.record(undefined, at);
  }

  get isComplete(): boolean {
    return this.#byClient.values().every(({ isComplete }) => isComplete);
  }

  *complete(): Generator<void, void, void> {
    for (const copies of this.#byClient.values()) yield* copies.complete();
  }
}
