/** One node's reads from the store, which is on the main node. */

import type { BareKernel } from '@troupe/actors/host';
import type { Activation } from '../activation/activation.ts';
import type { StoredItems } from '../data/collection.ts';
import { peekRecord } from '../data/record.ts';
import { nextDue } from '../delivery/reminders.ts';
import { namespaceOf } from '../namespaces.ts';
import { splitId } from '../routing/placement.ts';
import type { CoordinatorMessage } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import type { EntityId } from '../store/entity-store.ts';

/** The most records in one load. */
export const LOAD_MAX = 64;
/** The bounds on the delay before an entity that cannot be activated is woken again, in milliseconds. */
const POSTPONE = { min: 5_000, max: 600_000 } as const;

export class StoreClient {
  private readonly kernel: BareKernel;

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
  }

  /** Resolves with the records of the first ids, at least one. All ids have the same namespace. */
  load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.call((ids[0] as EntityId).type, { op: 'entity-load', ids: ids.slice(0, LOAD_MAX) });
  }

  itemsOf({ type: { name: type }, key }: Activation): StoredItems {
    return {
      get: (item) => this.call(type, { op: 'entity-item', id: { type, key, item } }),
      list: (range) => this.call(type, { op: 'entity-items', range: { ...range, type, key } }),
    };
  }

  /** Resolves with those of the senders whose stored outbox has no message for `receiver`. Never rejects. */
  async findDone(senders: readonly string[], receiver: string): Promise<readonly string[]> {
    const done: string[] = [];
    for (const some of Map.groupBy(senders, namespaceOf).values())
      done.push(...(await this.findDoneIn(some, receiver)));
    return done;
  }

  private async findDoneIn(senders: readonly string[], receiver: string): Promise<readonly string[]> {
    const done: string[] = [];
    for (let at = 0; at < senders.length; ) {
      const records = await this.load(senders.slice(at, at + LOAD_MAX).map(splitId)).catch(() => undefined);
      if (records === undefined) break;
      for (const bytes of records) {
        const sender = senders[at++] as string;
        const record = bytes && peekRecord(splitId(sender).type, bytes);
        const isPending = record?.extras?.outbox?.messages.some(([to]) => to === receiver);
        if (bytes === undefined || (record !== undefined && !isPending)) done.push(sender);
      }
    }
    return done;
  }

  /**
   * Moves an entity that cannot be activated back in the index of reminders, so that it does not delay others. The record
   * is unchanged. The delay is the time by which the entity is overdue, so it doubles with each attempt.
   *
   * @returns whether the write was accepted
   */
  async postpone(activation: Activation, record: Uint8Array): Promise<boolean> {
    const { type, key, shard, epoch } = activation;
    const now = activation.now();
    const { reminders = [], extras } = peekRecord(type.name, record) ?? {};
    const since = Math.min(nextDue(reminders), extras?.outbox?.retryAt ?? Infinity);
    const dueAt =
      now + Math.min(Math.max(since === Infinity ? POSTPONE.max / 10 : now - since, POSTPONE.min), POSTPONE.max);
    const changes = [{ type: type.name, key, shard, epoch, record, dueAt }];
    return (await this.call<readonly number[]>(type.name, { op: 'entity-save', changes })).length === 0;
  }

  private call<T>(type: string, message: CoordinatorMessage): Promise<T> {
    return routerFor(this.kernel, type).coordinator.call(0, message) as Promise<T>;
  }
}
