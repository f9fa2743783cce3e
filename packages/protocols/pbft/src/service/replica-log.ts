import type { Core } from '@troupe/protocol';
import { type SnapshotLayout, SnapshotLog, type StorageHost } from '@troupe/service-kit/internal';
import { bytesBetween } from '@troupe/state-machine/internal';
import type { LogStore } from '@troupe/storage';
import type { Pbft } from '../index.ts';

const LAYOUT: SnapshotLayout<Pbft> = {
  mapRecord: (record, copy) => ({
    ...record,
    changes: record.changes.map((each) =>
      each.kind === 'snapshot' ? { ...each, snapshot: copy(each.snapshot) } : each,
    ),
  }),
  snapshotsIn: ({ snapshots }) => snapshots.values(),
  truncates: ({ changes }) => changes.some(({ kind }) => kind === 'stable'),
  bytesBetween,
};

/** Returns the records in a replica's store. */
export const replicaLog = (core: Core<Pbft>, store: LogStore, host: StorageHost): SnapshotLog<Pbft> =>
  new SnapshotLog(core, store, LAYOUT, 'TROUPE_PBFT_FOREIGN_STORE', host);
