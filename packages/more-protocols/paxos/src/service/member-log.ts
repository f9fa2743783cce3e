import type { LogStore } from '@troupe/actors/host';
import { type SnapshotLayout, SnapshotLog, type StorageHost } from '@troupe/service-kit/internal';
import { bytesBetween } from '@troupe/state-machine/internal';
import { type MultiPaxos, multiPaxos } from '../index.ts';

const LAYOUT: SnapshotLayout<MultiPaxos> = {
  mapRecord: (record, copy) => (record.snapshot === null ? record : { ...record, snapshot: copy(record.snapshot) }),
  snapshotsIn: ({ snapshot }) => (snapshot === null ? [] : [snapshot]),
  truncates: ({ snapshot }) => snapshot !== null,
  bytesBetween,
};

/** Returns the records in a member's store. */
export const memberLog = (store: LogStore, host: StorageHost): SnapshotLog<MultiPaxos> =>
  new SnapshotLog(multiPaxos, store, LAYOUT, 'TROUPE_PAXOS_FOREIGN_STORE', host);
