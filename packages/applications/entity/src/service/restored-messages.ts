/** Delivers the messages that were waiting in PostgreSQL's staging table when its data moved to another kind of store. */

import type { Lifetime } from '@troupe/service-kit';
import { namespaceOf } from '../namespaces.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import { askEntity } from './intake.ts';
import { kernelOf } from './service-handle.ts';
import { StagedDelivery } from './staged-delivery.ts';

/** These are in milliseconds. A start stops waiting when no message has moved for `stalledAfter`. */
const TIMES = { pause: 50, retry: 1_000, stalledAfter: 5_000 } as const;

/** Resolves when the messages have reached their receivers, so that new messages do not overtake them. */
export async function deliverRestored(
  lifetime: Lifetime,
  store: OpenEntityStore,
  types: readonly string[],
): Promise<void> {
  // A process of a cluster can start before its first claim.
  if (store.identity === undefined) store.onIdentified = () => void deliverRestored(lifetime, store, types);
  if (store.identity?.hasStaged !== true || store.staging !== undefined) return;
  await Promise.all(types.map((type) => new Promise<void>((done) => void deliver(lifetime, store, type, done))));
}

async function deliver(lifetime: Lifetime, store: OpenEntityStore, type: string, done: () => void): Promise<void> {
  const [{ host }, kernel] = [lifetime, kernelOf(lifetime.host.owner)];
  const delivery = new StagedDelivery(kernel, store, type);
  let [movedAt, isReported] = [host.now(), false];
  const continues = (hasProgress: boolean): boolean => {
    if (hasProgress) movedAt = host.now();
    return !lifetime.isClosed && !host.isEnded;
  };
  // The messages in a queue's own items are older.
  const older = { type, key: '', kind: 'takeMovedIntake', payload: undefined };
  while (continues(false)) {
    try {
      while (namespaceOf(type) === 'queue' && (await askEntity<{ inIntake: boolean }>(kernel, older)).inIntake)
        movedAt = host.now();
      if (await delivery.run(continues)) break;
    } catch (err) {
      if (!isReported && continues(false))
        host.log.warn({ type, err }, 'restored messages were not delivered, and will be retried');
      isReported = true;
    }
    const isStalled = host.now() - movedAt >= TIMES.stalledAfter;
    if (isStalled) done();
    await host.sleep(isStalled ? TIMES.retry : TIMES.pause).catch(() => {});
  }
  done();
}
