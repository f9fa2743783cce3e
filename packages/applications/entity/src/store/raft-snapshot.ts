/**
 * The snapshots of the Raft store. Without collections, a snapshot is the object `{ epochs, types }`, which every version
 * reads. With them, it is the array `[FORMAT, epochs, types, collections]`. Both are written and read incrementally.
 * Its `types` and `collections` are lists of `[name, entries]`, and each entry is `[key, value]`.
 */

import { plainToBytes } from '@troupe/state-machine';
import { copyOfMap, type MapCopy, PageReader, type PageWriter } from '@troupe/state-machine/internal';
import type { EntityData, Row } from './entity-tables.ts';
import { otherFormat } from './errors.ts';
import { buildIndex } from './ordered-map.ts';

const FORMAT = 'entities 2';
const [ARRAY_TAG] = plainToBytes([]);

type Maps<Value> = Map<string, Map<string, Value>>;
type Copy = readonly (readonly [name: string, map: MapCopy])[];

export function* writeSnapshot(
  { epochs, types, collections }: EntityData,
  writer: PageWriter,
): Generator<void, void, void> {
  // Commands are applied between steps. They replace rows and values, and never change them in place.
  const [rows, items] = [copyOf(types), copyOf(collections)];
  if (items.length === 0) {
    writer.beginObject({ epochs }, 'types');
    writer.plain.beginMap(rows.length);
    for (const [name, map] of rows) {
      writer.write(name);
      yield* writer.shareMap(map);
    }
    return;
  }
  writer.plain.beginArray(4);
  writer.write(FORMAT);
  writer.write(epochs);
  yield* writeMaps(rows, writer);
  yield* writeMaps(items, writer);
}

function* writeMaps(copy: Copy, writer: PageWriter): Generator<void, void, void> {
  writer.plain.beginArray(copy.length);
  for (const [name, [keys, values]] of copy) {
    writer.plain.beginArray(2);
    writer.write(name);
    writer.plain.beginArray(keys.length);
    for (const [index, key] of keys.entries()) {
      writer.plain.beginArray(2);
      writer.write(key);
      writer.share(values[index]);
      if (writer.isPageOver()) yield;
    }
  }
}

/** @throws TROUPE_ENTITY_STORE_VERSION, TROUPE_RAFT_SNAPSHOT_MALFORMED */
export function* restored(bytes: Uint8Array): Generator<void, EntityData, void> {
  const data = yield* decoded(bytes);
  for (const maps of [data.types, data.collections]) for (const map of maps.values()) yield* buildIndex(map);
  return data;
}

function* decoded(bytes: Uint8Array): Generator<void, EntityData, void> {
  const reader = new PageReader(bytes);
  if (bytes[0] !== ARRAY_TAG) return yield* readFirstFormat(reader);
  reader.beginArray();
  const format = reader.read();
  if (format !== FORMAT) throw otherFormat('The snapshot of the Raft store', format, FORMAT);
  const epochs = reader.read() as number[];
  const types = yield* readMaps<Row>(reader);
  const collections = yield* readMaps<Uint8Array>(reader);
  reader.end();
  return { epochs, types, collections };
}

function* readFirstFormat(reader: PageReader): Generator<void, EntityData, void> {
  const { epochs } = reader.beginObject<Pick<EntityData, 'epochs'>>('types');
  const types: Maps<Row> = new Map();
  for (let count = reader.beginMap(); count > 0; count--)
    types.set(reader.read() as string, yield* reader.readMap<Row>());
  reader.end();
  return { epochs, types, collections: new Map() };
}

const copyOf = (maps: Maps<unknown>): Copy => Array.from(maps, ([name, map]) => [name, copyOfMap(map)]);

function* readMaps<Value>(reader: PageReader): Generator<void, Maps<Value>, void> {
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
