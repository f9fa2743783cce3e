/** A DHT under the operator that all replicated groups share. */
import type { System } from '@troupe/actors';
import * as dht from '@troupe/dht/service';
import type { Placement } from '../../stack/workload.ts';
import { codeOf, type Run } from '../run.ts';
import { KeyModel } from './dht-keys.ts';
import type { Subject } from './subject.ts';

export class DhtSubject implements Subject<dht.DhtStore> {
  readonly replacement = 'refill';
  readonly changesMembers = true;
  readonly toleratesLoss = true;
  readonly needsListedSize = true;
  readonly #keys: KeyModel;
  readonly #rebalance: dht.RebalanceOptions | false;

  constructor(run: Run) {
    this.#keys = new KeyModel(run, run.pick('conflicts', ['last-writer', 'last-writer', 'siblings', 'counter']));
    this.#rebalance = run.pick('rebalance', [{}, false, { concurrency: 1, chunkBytes: 200, bytesPerSecond: 2e6 }]);
  }

  foldersOf(member: string): string[] {
    return [`members/${member}`, `raft/${member}`];
  }

  start(system: System, placement: Placement): Promise<dht.DhtStore> {
    return dht.start(system, { ...placement, ...this.#keys.startOptions, rebalance: this.#rebalance });
  }

  recover(system: System, placement: Placement, survivor: string): Promise<dht.DhtStore> {
    return this.start(system, {
      ...placement,
      ...(placement.processes ? { recoverFrom: survivor } : { acceptDataLoss: true }),
    });
  }

  operate(store: dht.DhtStore, system: System, down?: string): Promise<void> {
    return this.#keys.operate(down === undefined ? store : repeatingLostWrites(store, down), system);
  }

  async verify(store: dht.DhtStore): Promise<void> {
    await this.#keys.verify(store);
    await store.rebalanced();
  }
}

/**
 * Until a crashed process is evicted, a client may choose its member as the coordinator of a write. The client cannot
 * know the outcome, but the model knows that the write had no effect. One repetition must succeed.
 */
function repeatingLostWrites(store: dht.DhtStore, down: string): dht.DhtStore {
  const isLost = (error: Error): boolean =>
    codeOf(error) === 'TROUPE_DHT_OUTCOME_UNKNOWN' && error.message.startsWith(`Member '${down}' did not reply`);
  return new Proxy(store, {
    get(target, name) {
      const method = Reflect.get(target, name);
      if (typeof method !== 'function') return method;
      const call = method.bind(target);
      if (name !== 'put' && name !== 'delete' && name !== 'update') return call;
      return (...args: unknown[]) =>
        call(...args).catch((error: Error) => (isLost(error) ? call(...args) : Promise.reject(error)));
    },
  });
}
