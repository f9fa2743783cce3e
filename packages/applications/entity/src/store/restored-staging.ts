/** The staged messages that a restore has brought from PostgreSQL to another kind of store, where they are records. */

import { threshold } from '@troupe/protocol/internal';
import type { EntityChange, EntityId, OpenEntityStore } from './entity-store.ts';
import { saveOwnRecords } from './own-records.ts';
import type { StagedId, StagedRows } from './postgres-staging.ts';
import { STAGED, stagedKey, stagedOf } from './transfer/rows.ts';

const PAGE = threshold('entity.restored-staging.page', 16, [1, 2, 5]);

const erasures = (type: string, ids: readonly StagedId[]): (EntityId & { record: undefined })[] =>
  ids.map((id) => ({ type: STAGED, key: stagedKey(type, id), record: undefined }));

/** Returns the changes that must be saved together with an entity that has taken messages. */
export const erasuresOf = ({ type, shard, epoch, taken = [] }: EntityChange): EntityChange[] =>
  erasures(type, taken).map((each) => ({ ...each, shard, epoch, dueAt: undefined }));

/** Returns the staged messages of any store. */
export function stagedRowsOf(store: OpenEntityStore): StagedRows {
  if (store.staging !== undefined) return store.staging;
  const read: StagedRows['read'] = async (type, ids) => {
    const messages = await store.load(ids.map((id) => ({ type: STAGED, key: stagedKey(type, id) })));
    return ids.flatMap((id, index) => (messages[index] ? [{ id, message: new Uint8Array(messages[index]) }] : []));
  };
  return {
    read,
    remove: (type, ids) => saveOwnRecords(store, erasures(type, ids)),
    async oldest(type, skipped) {
      const keys = await store.keys(STAGED, `${type}/`, skipped.length + PAGE.value);
      const ids = keys.filter((key) => key.startsWith(`${type}/`)).map((key) => stagedOf(key).id);
      return await read(type, ids.filter(([position]) => !skipped.includes(position)).slice(0, PAGE.value));
    },
  };
}
