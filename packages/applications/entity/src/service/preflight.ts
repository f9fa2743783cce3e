/** Tries a definition on a stored entity, without running a handler or saving anything. */

import type { BareKernel } from '@troupe/actors/host';
import { partIdsOf } from '../data/attachments.ts';
import { RESERVED } from '../data/items.ts';
import { type EntityRecord, unescapeId, unpack } from '../data/record.ts';
import { decodeValue } from '../data/values.ts';
import { convertItem, convertState, mustReadVersion, outdatedItems } from '../definition/conversions.ts';
import type { EntityType } from '../definition/define-entity.ts';
import { partOf } from '../namespaces.ts';
import { splitId } from '../routing/placement.ts';
import { ShardHost } from '../sharding/shard-host.ts';
import type { EntityId, Item } from '../store/entity-store.ts';
import type { StoreReader } from '../store/transfer/store-reader.ts';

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

/** Yields the receiver's type and the handler of each message in an entity's outbox. */
export async function* unsentMessages(
  reader: StoreReader,
  { type, key }: EntityId,
  { extras }: EntityRecord,
): AsyncIterable<readonly [type: string, kind: string]> {
  const { messages = [], attached = [] } = extras?.outbox ?? {};
  for (const [to, kind] of messages) yield [splitId(to).type, kind];
  for (const [id, count] of extras?.attachments ?? []) {
    const ranges = attached.filter(([attachment]) => attachment === id);
    for (let part = 0, index = 0; ranges.length > 0 && part < count; part++) {
      const bytes = await reader.record(partIdsOf(`${type}/${key}`)(id, part));
      if (bytes === undefined) throw new Error(`Part ${part} of its attachment ${id} is missing.`);
      for (const [to, kind] of unpack(bytes) as [string, string][]) {
        const at = index++;
        if (ranges.some(([, first, length]) => at >= first && at < first + length))
          yield [splitId(unescapeId(to)).type, kind];
      }
    }
  }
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
