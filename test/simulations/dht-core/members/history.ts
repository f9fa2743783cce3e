/** The writes of all members of a run, and what they imply for the converged store. */
import type { Entry } from '@troupe/dht';
import { hashEntry } from '../../../../packages/protocols/dht/src/core/data/entry.ts';
import { among, except } from '../reference/quorums.ts';
import { expiresAt, join, liveValues } from '../reference/versions.ts';
import { expect } from '../run.ts';
import { PROPERTIES } from './properties.ts';

export class History {
  /** By key, the merge of the writes that were started, and of those that were acknowledged. */
  readonly #started = new Map<string, Entry>();
  readonly #acknowledged = new Map<string, Entry>();
  /** The first id of each start, by the hash of a version that has this id as its writer. */
  readonly #firstIds = new Map<number, number>();

  onStarted(key: string, entry: Entry): void {
    this.#started.set(key, join(this.#started.get(key), entry));
  }

  onAcknowledged(key: string, entry: Entry): void {
    this.#acknowledged.set(key, join(this.#acknowledged.get(key), entry));
  }

  onDataLoss(): void {
    this.#acknowledged.clear();
  }

  /** Ids serve as writers. If two starts count through the same hashes, repairs mistake their versions for equal ones. */
  onMemberStarted(firstId: number): void {
    const hash = hashEntry(0, [0, firstId, '']);
    expect(PROPERTIES.store, 'The writer with this hash', this.#firstIds.get(hash) ?? firstId, firstId);
    this.#firstIds.set(hash, firstId);
  }

  audit(stored: ReadonlyMap<string, Entry>): void {
    for (const [key, acknowledged] of this.#acknowledged) {
      const entry = stored.get(key);
      const values = liveValues(entry);
      const replaced = except(values, liveValues(join(entry, acknowledged)));
      expect(PROPERTIES.history, `The replaced values of ${key}`, replaced, []);
      const newest = this.#started.get(key) as Entry;
      const promised = expiresAt(newest) < Infinity ? [] : among(liveValues(acknowledged), liveValues(newest));
      expect(PROPERTIES.history, `The lost values of ${key}`, except(promised, values), []);
    }
  }
}
