/** Writes records that belong to no entity, and that any process may therefore write without owning their shard. */

import { namespaceOf, qualified } from '../namespaces.ts';
import type { EntityId, EntityStore } from './entity-store.ts';
import { storeError } from './errors.ts';

const SHARD = 0;
const ATTEMPTS_MAX = 5;

/** Returns the record which shows that a process has listed a type. */
export const definitionRecordOf = (type: string): EntityId => ({
  type: qualified(namespaceOf(type), '#definition'),
  key: type,
});

/**
 * Saves records under the shard's current epoch. An undefined record is erased. The store must accept any type.
 *
 * @throws (rejects) the errors of the store
 */
export async function saveOwnRecords(
  store: EntityStore,
  records: readonly (EntityId & { readonly record: Uint8Array | undefined })[],
): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const [epoch = 0] = await store.epochs([SHARD]);
    const fenced = await store.save(records.map((each) => ({ ...each, shard: SHARD, epoch, dueAt: undefined })));
    if (fenced.length === 0) return;
  }
  throw storeError(
    'TROUPE_ENTITY_STORE_UNAVAILABLE',
    'The store keeps rejecting a write, because its shards are moving.',
  );
}
