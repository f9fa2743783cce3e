/** Converts between rows and a snapshot of the Raft store. Like the store, this holds all data in memory. */

import { incrementally, memberMachine } from '@troupe/replication';
import { restoreInTurns, type StateMachine } from '@troupe/state-machine';
import { asCoreData, pagedSnapshots, snapshotBytes, wholeBytes } from '@troupe/state-machine/internal';
import { afterNumber, epochKey, itemKey, numberOf, Tag, withFloat } from '../embedded-rows.ts';
import { type EntityData, EntityTables } from '../entity-tables.ts';
import { restored, writeSnapshot } from '../raft-snapshot.ts';
import { textOf } from '../text-bytes.ts';
import {
  bufferOf,
  collectionRow,
  collectionsRow,
  idOf,
  inPages,
  type Row,
  type RowPages,
  recordOf,
  recordRows,
  shardOfRecord,
} from './rows.ts';
import type { TransferHost } from './store-reader.ts';

const snapshotsOnly: StateMachine<EntityData, never, never, undefined, undefined> = {
  version: 'entities 1',
  create: () => new EntityTables().data,
  apply: () => undefined,
  query: () => undefined,
  ...pagedSnapshots(writeSnapshot, restored),
};

/** Yields the rows in a member's snapshot. */
export async function* rowsOfSnapshot(host: TransferHost, snapshot: Uint8Array): RowPages {
  const state = await incrementally(host, restoreInTurns(memberMachine(snapshotsOnly, {}), snapshot));
  for (const page of inPages(rowsOf(state.inner.inner))) {
    yield page;
    await host.nextTurn();
  }
}

function* rowsOf({ epochs, types, collections }: EntityData): Generator<Row, void> {
  for (const [shard, epoch] of epochs.entries()) yield [epochKey(shard), withFloat(epoch)];
  for (const [type, rows] of types)
    for (const [key, { shard, record, dueAt }] of rows) yield* recordRows({ type, key }, shard, record, dueAt);
  let number = 0;
  for (const [name, items] of collections) {
    const at = name.indexOf('/');
    yield collectionRow({ type: name.slice(0, at), key: name.slice(at + 1) }, ++number);
    for (const [key, value] of items) yield [itemKey(number, key), bufferOf(value)];
  }
  yield collectionsRow(number);
}

/** Returns a member's snapshot with these rows. Equal rows in the same order give equal bytes. */
export async function snapshotOfRows(host: TransferHost, pages: RowPages): Promise<Uint8Array> {
  const member = memberMachine(snapshotsOnly, {});
  const state = member.create();
  const { epochs, types, collections } = state.inner.inner;
  const names = new Map<number, string>();
  const numbered = new Map<number, Map<string, Uint8Array>>();
  for await (const page of pages) {
    for (const row of page) {
      const [key, value] = row;
      if (key[0] === Tag.Epoch) epochs[key[1] as number] = value.readDoubleBE();
      else if (key[0] === Tag.Entity) {
        const { record, dueAt, ...id } = recordOf(row);
        mapAt(types, id.type).set(id.key, { shard: shardOfRecord(id), record: new Uint8Array(record), dueAt });
      } else if (key[0] === Tag.Collection) {
        const id = idOf(key);
        names.set(numberOf(value, 0), `${id.type}/${id.key}`);
      } else if (key[0] === Tag.Item)
        mapAt(numbered, numberOf(key)).set(textOf(afterNumber(key)), new Uint8Array(value));
    }
    await host.nextTurn();
  }
  // The items of dropped collections have no name.
  for (const [number, items] of numbered) if (names.has(number)) collections.set(names.get(number) as string, items);
  const bytes = await incrementally(host, snapshotBytes(member, state));
  return await incrementally(host, wholeBytes(asCoreData(bytes)));
}

function mapAt<Key, Value>(maps: Map<Key, Map<string, Value>>, key: Key): Map<string, Value> {
  const map = maps.get(key) ?? new Map<string, Value>();
  maps.set(key, map);
  return map;
}
