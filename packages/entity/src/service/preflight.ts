/** Tries a definition on a stored entity, without running a handler or saving anything. */

import type { BareKernel } from '@troupe/actors/host';
import { RESERVED } from '../data/items.ts';
import type { EntityRecord } from '../data/record.ts';
import { decodeValue } from '../data/values.ts';
import { convertItem, convertState, mustReadVersion, outdatedItems } from '../definition/conversions.ts';
import type { EntityType } from '../definition/define-entity.ts';
import { partOf } from '../namespaces.ts';
import { ShardHost } from '../sharding/shard-host.ts';
import type { Item } from '../store/entity-store.ts';

/**
 * Resolves with whether the entity needs a migration.
 *
 * @throws (rejects) Error if loading it would fail, or if a stored reminder or message would not find its handler
 */
export async function tryEntity(
  kernel: BareKernel,
  type: EntityType,
  record: EntityRecord,
  items: () => AsyncIterable<Item>,
): Promise<boolean> {
  const { refs } = partOf(kernel, ShardHost, 'entity');
  mustHaveHandlers(type, record);
  if (record.extras?.expiresAt !== undefined) return false;
  mustReadVersion(type, record.version);
  try {
    convertState(type, decodeValue(record.state, refs), record.version);
  } catch (cause) {
    throw new Error(`Its state cannot be migrated: ${(cause as Error)?.message ?? cause}`, { cause });
  }
  const ranges = outdatedItems(type, record);
  if (ranges.length > 0)
    for await (const item of items()) if (item[0] < RESERVED) convertItem(type, item, ranges, refs);
  return record.version < type.version || ranges.length > 0;
}

function mustHaveHandlers({ handlers }: EntityType, { reminders, extras }: EntityRecord): void {
  for (const [what, rows] of [
    ['reminder', reminders],
    ['message', extras?.inbox ?? []],
  ] as const)
    for (const [, kind] of rows)
      if ((handlers.get(kind)?.mode ?? 'stream') === 'stream')
        throw new Error(`It has a ${what} for the handler '${kind}', which the definition does not have.`);
}
