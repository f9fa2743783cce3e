/**
 * The snapshots of the Raft store. Without collections, a snapshot is the object `{ epochs, types }`, which every version
 * reads. With them, it is the array `[FORMAT, epochs, types, collections]`, which is written and read incrementally.
 * Its `types` and `collections` are lists of `[name, entries]`, and each entry is `[key, value]`.
 */

import { PartsReader, PartsWriter, plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { EntityData, Row } from './entity-tables.ts';
import { otherFormat } from './errors.ts';
import { buildIndex } from './ordered-map.ts';

const FORMAT = 'entities 2';
const [ARRAY_TAG] = plainToBytes([]);

type Maps<Value> = Map<string, Map<string, Value>>;
type Copy = readonly (readonly [name: string, keys: readonly string[], values: readonly unknown[]])[];

export function* snapshotOf({ epochs, types, collections }: EntityData): Generator<void, readonly Uint8Array[], void> {
  if (collections.size === 0) return [plainToBytes({ epochs, types })];
  // Commands are applied between steps. They replace rows and values, and never change them in place.
  const copies = [copyOf(types), copyOf(collections)];
  const writer = new PartsWriter();
  writer.beginArray(2 + copies.length);
  writer.write(FORMAT);
  writer.write(epochs);
  for (const copy of copies) {
    writer.beginArray(copy.length);
    for (const [name, keys, values] of copy) {
      writer.beginArray(2);
      writer.write(name);
      writer.beginArray(keys.length);
      for (const [index, key] of keys.entries()) {
        writer.write([key, values[index]]);
        if (writer.isPartOver()) yield;
      }
    }
  }
  return writer.end();
}

/** @throws TROUPE_ENTITY_STORE_VERSION, TROUPE_RAFT_SNAPSHOT_MALFORMED */
export function* restored(bytes: Uint8Array): Generator<void, EntityData, void> {
  const data = yield* decoded(bytes);
  for (const maps of [data.types, data.collections]) for (const map of maps.values()) yield* buildIndex(map);
  return data;
}

function* decoded(bytes: Uint8Array): Generator<void, EntityData, void> {
  if (bytes[0] !== ARRAY_TAG) return { ...(plainFromBytes(bytes) as EntityData), collections: new Map() };
  const reader = new PartsReader(bytes);
  reader.beginArray();
  const format = reader.read();
  if (format !== FORMAT) throw otherFormat('The snapshot of the Raft store', format, FORMAT);
  const epochs = reader.read() as number[];
  const types = yield* readMaps<Row>(reader);
  const collections = yield* readMaps<Uint8Array>(reader);
  reader.end();
  return { epochs, types, collections };
}

const copyOf = (maps: Maps<unknown>): Copy =>
  Array.from(maps, ([name, map]) => [name, [...map.keys()], [...map.values()]]);

function* readMaps<Value>(reader: PartsReader): Generator<void, Maps<Value>, void> {
  const maps: Maps<Value> = new Map();
  for (let count = reader.beginArray(); count > 0; count--) {
    reader.beginArray();
    const map = new Map<string, Value>();
    maps.set(reader.read() as string, map);
    for (let entries = reader.beginArray(); entries > 0; entries--) {
      map.set(...(reader.read() as [string, Value]));
      if (reader.isPartOver()) yield;
    }
  }
  return maps;
}
