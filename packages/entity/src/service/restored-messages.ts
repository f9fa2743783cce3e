/**
 * Delivers the messages that were waiting in PostgreSQL's staging table when its data moved to another kind of store. They
 * pass through the same relay entities, whose saved progress keeps a message from being delivered twice.
 */

import { threshold } from '@troupe/protocol/internal';
import type { Lifetime } from '@troupe/service-kit';
import { decodeValue } from '../data/values.ts';
import { namespaceOf } from '../namespaces.ts';
import { routerFor } from '../routing/router.ts';
import { type Batch, type Progress, relayOf, type StagedMessage } from '../sharding/relay-entity.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { StagedRow } from '../store/postgres-staging.ts';
import { STAGED, stagedKey, stagedOf } from '../store/transfer/rows.ts';
import { kernelOf } from './service-handle.ts';

const BATCH = {
  messages: threshold('entity.restored-messages.batch', 64, [1, 2, 5]),
  bytes: threshold('entity.restored-messages.batchBytes', 2 ** 18, [1, 64, 1_024]),
} as const;
/** These are in milliseconds. A start stops waiting when no message has moved for `stalledAfter`. */
const TIMES = { pause: 50, retry: 1_000, stalledAfter: 5_000, call: 30_000 } as const;

/** The reply of a queue's handler `takeMovedIntake`: where it still has messages that it has not admitted. */
export interface MovedBacklog {
  readonly inIntake: boolean;
  readonly inInbox: boolean;
}

/** Resolves when the messages have reached their receivers, so that new messages do not overtake them. */
export async function deliverRestored(
  lifetime: Lifetime,
  store: OpenEntityStore,
  types: readonly { readonly name: string }[],
): Promise<void> {
  // A process of a cluster can start before its first claim.
  if (store.identity === undefined) store.onIdentified = () => void deliverRestored(lifetime, store, types);
  if (store.identity?.hasStaged !== true || store.staging !== undefined) return;
  const receivers = types.map(({ name }) => name).filter((type) => namespaceOf(type) !== 'entity');
  await Promise.all(
    receivers.map((type) => new Promise<void>((resolve) => void deliver(lifetime, store, type, resolve))),
  );
}

async function deliver(
  lifetime: Lifetime,
  store: OpenEntityStore,
  type: string,
  stopWaiting: () => void,
): Promise<void> {
  const { host } = lifetime;
  const ask = async <T>(
    kind: string,
    payload?: Batch | string,
    to = { type: relayOf(type), key: type },
  ): Promise<T> => {
    const request = { ...to, kind, payload, requestId: undefined, timeout: TIMES.call };
    return (await routerFor(kernelOf(host.owner), type).call(request)).value as T;
  };
  const queueHas = async (backlog: keyof MovedBacklog): Promise<boolean> =>
    namespaceOf(type) === 'queue' &&
    (await ask<MovedBacklog>('takeMovedIntake', undefined, { type, key: '' }))[backlog];
  let lastKey: string | undefined;
  /** Resolves with whether a batch was forwarded, or with undefined if nothing is left to do. */
  const step = async (): Promise<boolean | undefined> => {
    if ((await oldest(store, type, 1)).length === 0)
      return lastKey !== undefined && ((await ask('isSendingTo', lastKey)) || (await queueHas('inInbox')))
        ? false
        : undefined;
    // A queue would postpone these messages until it has read its intake, and then accept new ones before them.
    if (lastKey === undefined && (await queueHas('inIntake'))) return true;
    const { ids, shard, epoch, batches } = await ask<Progress>('progress');
    const erased = { type: STAGED, shard, epoch, record: undefined, dueAt: undefined };
    const deletions = ids.map((id) => ({ ...erased, key: stagedKey(type, id) }));
    if (ids.length > 0 && (await store.save(deletions)).length > 0) return false;
    const rows = await oldest(store, type, BATCH.messages.value);
    if (rows.length === 0) return true;
    lastKey = (decodeValue((rows.at(-1) as StagedRow).message, () => ({})) as StagedMessage)[1];
    return (await ask<Progress>('forward', { epoch, batches, rows })).batches !== batches;
  };
  let isReported = false;
  for (let movedAt = host.now(); !lifetime.isClosed && !host.isEnded; ) {
    let pause: number = TIMES.pause;
    try {
      const hasMoved = await step();
      if (hasMoved === undefined) break;
      if (hasMoved) [movedAt, pause] = [host.now(), 0];
    } catch (err) {
      if (!isReported && !lifetime.isClosed)
        host.log.warn({ type, err }, 'restored messages were not delivered, and will be retried');
      [isReported, pause] = [true, TIMES.retry];
    }
    if (host.now() - movedAt >= TIMES.stalledAfter) {
      stopWaiting();
      pause = TIMES.retry;
    }
    if (pause > 0) await host.sleep(pause).catch(() => {});
  }
  stopWaiting();
}

async function oldest(store: OpenEntityStore, type: string, limit: number): Promise<StagedRow[]> {
  const keys = (await store.keys(STAGED, `${type}/`, limit)).filter((key) => key.startsWith(`${type}/`));
  const messages = await store.load(keys.map((key) => ({ type: STAGED, key })));
  const rows: StagedRow[] = [];
  let bytes = 0;
  for (const [index, message] of messages.entries()) {
    // Another process has delivered it.
    if (message === undefined) continue;
    if ((bytes += message.length) > BATCH.bytes.value && rows.length > 0) break;
    rows.push({ id: stagedOf(keys[index] as string).id, message: new Uint8Array(message) });
  }
  return rows;
}
