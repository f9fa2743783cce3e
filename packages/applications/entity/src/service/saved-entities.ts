/** Decodes the entities of a store that is open for reading. It needs no definitions, and migrates nothing. */

import { plainError } from '@troupe/actors';
import { decodeEntry, EVENT_KEYS } from '../data/event-log.ts';
import { RESERVED } from '../data/items.ts';
import { decodeRecord } from '../data/record.ts';
import type { StagedMessage } from '../data/staged-message.ts';
import { decodeValue } from '../data/values.ts';
import { type Namespace, namespaceOf, qualified } from '../namespaces.ts';
import { readRelay, relayOf } from '../sharding/legacy/relay.ts';
import type { EntityId, Item } from '../store/entity-store.ts';
import { STAGED, stagedKey } from '../store/transfer/rows.ts';
import type { StoreReader } from '../store/transfer/store-reader.ts';

/** An entity as it is stored. A ref in a value appears as `{ definition, key }`. */
export interface SavedEntity {
  /** The name of its definition. */
  readonly definition: string;
  /** Its key. */
  readonly key: string;
  /** The `version` of the definition that saved it. */
  readonly version: number;
  /** Its state. */
  readonly state: unknown;
  /** Its reminders. `dueAt` is in milliseconds since the Unix epoch. */
  readonly reminders: readonly { readonly name: string; readonly dueAt: number; readonly payload: unknown }[];
  /** Yields its items in the order of their keys. */
  items(): AsyncIterable<readonly [key: string, value: unknown]>;
  /** Yields the events that its log has kept, oldest first. */
  events(): AsyncIterable<unknown>;
}

/** Receives a record that cannot be decoded, which is then left out. */
export type OnUnreadable = (problem: {
  readonly definition: string;
  readonly key: string;
  readonly message: string;
}) => void;

/** Selects saved data. */
export interface SavedQuery {
  readonly definition?: string | undefined;
  readonly prefix?: string | undefined;
  readonly onUnreadable: OnUnreadable;
}

/** Decodes a stored value without a system. The ref of an entity becomes `{ definition, key }`. */
export const decodeSaved = (bytes: Uint8Array): unknown =>
  decodeValue(bytes, (definition, key) => ({ definition, key }));

/** Resolves with the names of a namespace's definitions that have data. */
export async function savedDefinitions(reader: StoreReader, namespace: Namespace): Promise<string[]> {
  const types = new Set(await reader.types());
  if (namespace !== 'entity')
    for await (const [key] of reader.records(STAGED)) types.add(key.slice(0, key.indexOf('/')));
  const names = [...types].filter((type) => namespaceOf(type) === namespace);
  const own = names.map((type) => type.slice(qualified(namespace, '').length));
  return own.filter((name) => namespace === 'entity' || !name.startsWith('troupe.')).sort();
}

/** Yields the entities of a namespace that have a state, by definition and key. */
export async function* savedEntities(
  reader: StoreReader,
  namespace: Namespace,
  { definition: only, prefix, onUnreadable }: SavedQuery,
): AsyncIterable<SavedEntity> {
  for (const definition of only === undefined ? await savedDefinitions(reader, namespace) : [only]) {
    const type = qualified(namespace, definition);
    if (namespaceOf(type) !== namespace) continue;
    for await (const [key, record] of reader.records(type, prefix)) {
      let entity: SavedEntity | undefined;
      try {
        entity = entityOf(reader, definition, { type, key }, record, onUnreadable);
      } catch (error) {
        onUnreadable({ definition, key, message: plainError(error).message });
      }
      if (entity !== undefined) yield entity;
    }
  }
}

function entityOf(
  reader: StoreReader,
  definition: string,
  id: EntityId,
  bytes: Uint8Array,
  onUnreadable: OnUnreadable,
): SavedEntity | undefined {
  const { version, state, reminders, extras } = decodeRecord(id.type, bytes);
  if (extras?.expiresAt !== undefined) return undefined;
  async function* decoded<T>(prefix: string, decode: (item: Item) => T): AsyncIterable<T> {
    for await (const item of extras?.hasItems ? reader.items(id, prefix) : []) {
      if (prefix === '' && item[0].startsWith(RESERVED)) return;
      let value: T;
      try {
        value = decode(item);
      } catch (error) {
        onUnreadable({
          definition,
          key: id.key,
          message: `The item ${JSON.stringify(item[0])}: ${plainError(error).message}`,
        });
        continue;
      }
      yield value;
    }
  }
  return {
    definition,
    key: id.key,
    version,
    state: decodeSaved(state),
    reminders: reminders.map(([name, , dueAt, , , payload]) => ({ name, dueAt, payload: decodeSaved(payload) })),
    items: () => decoded('', ([key, value]) => [key, decodeSaved(value)] as const),
    events: () => decoded(EVENT_KEYS.start, (item) => decodeSaved(decodeEntry(item).value)),
  };
}

/** Yields the committed messages for a type that its entities have not taken yet. */
export async function* stagedMessages(reader: StoreReader, type: string): AsyncIterable<StagedMessage> {
  const { ids } = readRelay(type, await reader.record(relayOf(type)));
  const taken = new Set(ids.map((id) => stagedKey(type, id)));
  for await (const [key, message] of reader.records(STAGED, `${type}/`))
    if (!taken.has(key)) yield decodeSaved(message) as StagedMessage;
}
