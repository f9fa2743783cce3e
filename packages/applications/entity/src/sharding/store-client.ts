/** One node's calls to the store, which is on the main node, except for the batches of the saver. */

import type { BareKernel } from '@troupe/actors/host';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Activation } from '../activation/activation.ts';
import { partIdsOf, type StoredParts } from '../data/attachments.ts';
import type { StoredItems } from '../data/collection.ts';
import { type EntityRecord, endOf, peekRecord } from '../data/record.ts';
import { nextDue } from '../delivery/reminders.ts';
import { moved } from '../errors.ts';
import { namespaceOf } from '../namespaces.ts';
import { type Need, splitId } from '../routing/placement.ts';
import type { CoordinatorMessage, Lease } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import type { EntityId } from '../store/entity-store.ts';

/** The most records in one load. */
export const LOAD_MAX: Threshold = threshold('entity.store-client.loadMax', 64, [1, 2, 5]);
/** The bounds on the delay before an entity that cannot be activated is woken again, in milliseconds. */
export const POSTPONE = { min: 5_000, max: 600_000 } as const;

export class StoreClient {
  private readonly kernel: BareKernel;

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
  }

  /** Resolves with the records of the first ids, at least one. All ids have the same namespace. */
  load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.call((ids[0] as EntityId).type, { op: 'entity-load', ids: ids.slice(0, LOAD_MAX.value) });
  }

  itemsOf(activation: Activation): StoredItems {
    const [type, key] = [activation.type.name, activation.key];
    const read = <T>(message: CoordinatorMessage): Promise<T> => activation.reads.track(this.call<T>(type, message));
    return {
      get: (item) => read({ op: 'entity-item', id: { type, key, item } }),
      list: (range) => read({ op: 'entity-items', range: { ...range, type, key } }),
    };
  }

  /** Parts are written under their entity's lease, so a former owner can neither add nor delete one. */
  partsOf(activation: Activation, lose: (lease: Lease, error: unknown) => void): StoredParts {
    const { shard, epoch, surroundings } = activation;
    const idOf = partIdsOf(activation.id);
    const save = async (ids: readonly EntityId[], record?: Uint8Array): Promise<void> => {
      if (activation.phase === 'removed') throw moved(activation);
      const changes = ids.map((id) => ({ ...id, shard, epoch, record, dueAt: undefined }));
      let error: unknown;
      try {
        if ((await this.call<readonly number[]>(activation.type.name, { op: 'entity-save', changes })).length === 0)
          return;
      } catch (thrown) {
        error = thrown;
      }
      lose([shard, epoch], error);
      throw moved(activation);
    };
    return {
      newId: () => `${epoch.toString(36)}-${surroundings.nextSerial().toString(36)}`,
      write: (id, index, part) => save([idOf(id, index)], part),
      delete: (id, length) => save(Array.from({ length }, (_, index) => idOf(id, index))),
      read: async (id, index) => {
        const [part] = await this.load([idOf(id, index)]);
        if (part === undefined) throw new Error(`Part ${index} of its attachment ${id} is missing.`);
        return part;
      },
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
    for (let at = 0; at < senders.length;) {
      const records = await this.load(senders.slice(at, at + LOAD_MAX.value).map(splitId)).catch(() => undefined);
      if (records === undefined) break;
      for (const bytes of records) {
        const sender = senders[at++] as string;
        const record = bytes && peekRecord(splitId(sender).type, bytes);
        const outbox = record?.extras?.outbox;
        const isPending = outbox?.attached !== undefined || outbox?.messages.some(([to]) => to === receiver);
        if (bytes === undefined || (record !== undefined && !isPending)) done.push(sender);
      }
    }
    return done;
  }

  /**
   * Moves an entity that cannot be activated back in the index of reminders, so that it does not delay others. The record
   * is unchanged. The delay is the time by which the entity is overdue, so it doubles with each attempt.
   *
   * @param need The code that it waits for. A host with that code may arrive at any time, so the delay grows more slowly.
   * @returns whether the write was accepted
   */
  async postpone(activation: Activation, loaded: Uint8Array, need: Need | undefined): Promise<boolean> {
    const record = activation.contents.earlyRecord ?? loaded;
    const { type, key, shard, epoch } = activation;
    const now = activation.now();
    const saved = peekRecord(type.name, record);
    const { reminders = [], extras } = saved ?? {};
    const since = Math.min(nextDue(reminders), extras?.outbox?.retryAt ?? Infinity);
    const overdue = since === Infinity ? POSTPONE.max / 10 : now - since;
    // After downtime, the host with the code may be only moments behind this one.
    const waited = Math.min(overdue, now - activation.surroundings.servedSince(shard));
    const delay = Math.min(Math.max(need === undefined ? overdue : Math.ceil(waited / 4), POSTPONE.min), POSTPONE.max);
    if (need !== undefined && (saved === undefined || holdsWork(type.name, saved)))
      void activation.surroundings.codeWaits.report(need, delay);
    const dueAt = now + delay;
    const changes = [{ type: type.name, key, shard, epoch, record, dueAt, expected: endOf(record) }];
    return (await this.call<readonly number[]>(type.name, { op: 'entity-save', changes })).length === 0;
  }

  private call<T>(type: string, message: CoordinatorMessage): Promise<T> {
    return routerFor(this.kernel, type).coordinator.call(0, message) as Promise<T>;
  }
}

/** A record can also be due only to delete expired data, such as request ids or a run at the end of its retention. */
function holdsWork(type: string, { reminders, extras }: EntityRecord): boolean {
  const deletions = namespaceOf(type) === 'workflow' ? ['expire', 'sweep'] : [];
  return Boolean(extras?.outbox ?? extras?.inbox) || reminders.some(([, kind]) => !deletions.includes(kind));
}
