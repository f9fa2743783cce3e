/** Converts stored data to the version of its definition. Loading an entity and the check before a deployment share it. */

import type { EntityRecord, ItemVersions } from '../data/record.ts';
import { decodeValue, encodeValue, type RefResolver } from '../data/values.ts';
import type { Item } from '../store/entity-store.ts';
import type { EntityType } from './define-entity.ts';

/** @throws Error if the definition cannot read a state of this version */
export function mustReadVersion({ version, migrate, migrateItem }: EntityType, stored: number): void {
  if (stored === version) return;
  const versions = `Its state has version ${stored}, but the definition has version ${version}`;
  if (stored > version) throw new Error(`${versions}.`);
  if ((migrate ?? migrateItem) === undefined) throw new Error(`${versions} and no migrate function.`);
}

/** Returns the encoding of a decoded state in the definition's version. @throws the error of `migrate` */
export function convertState({ version, migrate }: EntityType, state: unknown, stored: number): Uint8Array {
  const isOld = stored < version && migrate !== undefined;
  return encodeValue('state', isOld ? returned('migrate', state, migrate(state, stored)) : state);
}

/** Returns the ranges of a record's items that need converting. @throws Error if the definition can no longer do that */
export function outdatedItems(type: EntityType, { version, extras = {} }: EntityRecord): ItemVersions {
  const { hasItems, itemVersions: unfinished = [] } = extras;
  if (type.migrateItem !== undefined)
    return hasItems && version < type.version ? [['', version], ...unfinished] : unfinished;
  if (unfinished[0] === undefined) return unfinished;
  throw new Error(
    `Some of its items have version ${unfinished[0][1]}, but the definition has no migrateItem function.`,
  );
}

/** Returns the encoding of an item in the definition's version, given the ranges of `outdatedItems`. */
export function convertItem(type: EntityType, [key, bytes]: Item, ranges: ItemVersions, refs: RefResolver): Uint8Array {
  const version = ranges.findLast(([from]) => from <= key)?.[1];
  if (version === undefined) return bytes;
  try {
    const value = decodeValue(bytes, refs);
    return encodeValue('item', returned('migrateItem', value, type.migrateItem?.(value, version, key)));
  } catch (cause) {
    const reason = (cause as Error)?.message ?? cause;
    throw new Error(`Its item ${JSON.stringify(key.slice(0, 64))} cannot be migrated: ${reason}`, { cause });
  }
}

/** A function that changes its argument and returns nothing would otherwise delete the data. */
function returned(name: string, before: unknown, after: unknown): unknown {
  if (after === undefined && before !== undefined) throw new Error(`${name} returned undefined. Return the new value.`);
  return after;
}
