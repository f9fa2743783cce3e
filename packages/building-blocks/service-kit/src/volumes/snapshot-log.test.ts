import { type Core, type Shape, TroupeError } from '@troupe/protocol';
import { MemoryDisk } from '@troupe/storage';
import { expect, it, vi } from 'vitest';
import { RecordLog } from './record-log.ts';
import { type SnapshotLayout, SnapshotLog } from './snapshot-log.ts';

type Snapshot = { readonly data: Uint8Array };
type Latest = Shape<{ Options: object; State: object; Record: Snapshot; Durable: Snapshot }>;

const core = { fold: (_durable, record) => record } as Core<Latest>;
const layout: SnapshotLayout<Latest> = {
  mapRecord: (record, copy) => copy(record),
  snapshotsIn: (durable) => [durable],
  truncates: () => true,
  bytesBetween: (data, from, to) => data.subarray(from, to),
};
const foreign = 'TROUPE_PBFT_FOREIGN_STORE';
const SIZE = 9 << 20;
const large = (byte: number): Snapshot[] => [{ data: new Uint8Array(SIZE).fill(byte) }];
const summary = (snapshot: Snapshot | undefined) => [snapshot?.data.length, snapshot?.data.at(-1)];

function setUp() {
  const store = new MemoryDisk().open('a', { owner: 'a', create: true }).open('log', { create: true });
  const open = () => new SnapshotLog(core, store, layout, foreign, { nextTurn: async () => {} });
  return { store, open, loadAsBefore: () => new RecordLog(core, store, { foreign }).load() };
}

it('reads a large snapshot that release 0.2 stored in the log, and keeps only the latest blob', async () => {
  const { store, open, loadAsBefore } = setUp();
  await new RecordLog(core, store, { foreign }).append(large(1));
  expect(summary(loadAsBefore())).toEqual([SIZE, 1]);
  expect(summary(await open().load())).toEqual([SIZE, 1]);
  for (const byte of [2, 3]) await open().append(large(byte));
  expect([store.blobs().length, store.lastIndex - store.firstIndex]).toEqual([1, 0]);
  expect(summary(await open().load())).toEqual([SIZE, 3]);
  expect(loadAsBefore).toThrow('format version 2');
  await open().append([{ data: Uint8Array.of(4) }]);
  expect([store.blobs(), summary(loadAsBefore())]).toEqual([[], [1, 4]]);
});

it.each([
  ['TROUPE_STORAGE_FULL', 1],
  ['TROUPE_STORAGE_FAILED', 2],
] as const)('keeps the earlier snapshot and frees the unfinished one after %s', async (code, blobs) => {
  const { store, open } = setUp();
  await open().append(large(1));
  vi.spyOn(store, 'sync').mockResolvedValueOnce().mockRejectedValueOnce(new TroupeError(code, 'injected'));
  await expect(open().append(large(2))).rejects.toMatchObject({ code });
  expect(store.blobs()).toHaveLength(blobs);
  expect(summary(await open().load())).toEqual([SIZE, 1]);
  expect(store.blobs()).toHaveLength(1);
});

it('reports a missing blob', async () => {
  const { store, open } = setUp();
  await open().append(large(1));
  store.write({ dropBlobs: store.blobs().map(({ name }) => name) });
  await expect(open().load()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_CORRUPT' });
});
