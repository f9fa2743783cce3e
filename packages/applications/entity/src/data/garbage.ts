/**
 * Finds what a stopped embedded store would still delete in the background: the items of dropped collections, and the
 * attachments that their records no longer use. `troupe compact` leaves them out, so no data of an erased entity remains.
 */

import { threshold } from '@troupe/protocol/internal';
import type { Table } from '@troupe/storage';
import { DEFAULT_NAMES } from '../namespaces.ts';
import { checkCollections } from '../store/embedded-collections.ts';
import { entityKey, FLOAT_BYTES, nextKey, numberOf, Tag } from '../store/embedded-rows.ts';
import { idOf } from '../store/transfer/rows.ts';
import { partIdsOf } from './attachments.ts';
import { peekRecord } from './record.ts';

const SCAN_ROWS = threshold('entity.garbage.scanRows', 256, [1, 2, 5]);

/** Returns a test for the keys of a table, or undefined if the table is not an entity store. */
export function findGarbage(table: Table, owner: string): ((key: Buffer) => boolean) | undefined {
  if (!Object.values(DEFAULT_NAMES).some((name) => owner === `${name} 1`)) return undefined;
  checkCollections(table, 'this store');
  const dropped = new Set(keysOf(table, Tag.Dropped).map((key) => numberOf(key)));
  const parts = new Set<string>();
  for (const row of keysOf(table, Tag.Entity)) {
    const { type, key } = idOf(row);
    if (type.includes('#')) continue;
    const record = (table.get(row) as Buffer).subarray(FLOAT_BYTES);
    const { attachments = [], archive = [], outbox } = peekRecord(type, record)?.extras ?? {};
    const used = new Set([...archive, ...(outbox?.attached ?? [])].map(([id]) => id));
    for (const [id, count] of attachments)
      for (let index = 0; index < count && !used.has(id); index++)
        parts.add(entityKey(partIdsOf(`${type}/${key}`)(id, index)).toString('latin1'));
  }
  return (key) => (key[0] === Tag.Item ? dropped.has(numberOf(key)) : parts.has(key.toString('latin1')));
}

function* keysOf(table: Table, tag: number): Generator<Buffer, void> {
  const end = Buffer.from([tag + 1]);
  let keys = table.keys(Buffer.from([tag]), end, SCAN_ROWS.value);
  for (; keys.length > 0; keys = table.keys(nextKey(keys.at(-1) as Buffer), end, SCAN_ROWS.value)) yield* keys;
}
