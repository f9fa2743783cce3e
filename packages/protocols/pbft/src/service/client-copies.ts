import { StateCopies } from '@troupe/replication';
import type { Applying } from '@troupe/state-machine';
import type { ScanQueue } from '@troupe/state-machine/internal';

/** The backups that a replica is serving. Each client has its own, so that it cannot end or evict those of another. */
export class ClientCopies {
  readonly #byClient = new Map<string, StateCopies>();
  readonly #scans: ScanQueue | undefined;

  constructor(scans: ScanQueue | undefined) {
    this.#scans = scans;
  }

  of(client: string): StateCopies {
    const copies = this.#byClient.getOrInsertComputed(client, () => new StateCopies(this.#scans));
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
