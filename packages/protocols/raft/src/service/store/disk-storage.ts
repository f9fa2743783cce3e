/** The storage of one Raft member on disk. */
import type { CoreStorage, Disk } from '@troupe/actors';
import { type OpenVolume, type StoreLocation, volumeStorage } from '@troupe/service-kit';
import { type StorageHost, stepByStep, storageHost } from '@troupe/service-kit/internal';
import { raftError } from '../errors.ts';
import type { MachineMark, RaftMember } from '../member.ts';
import type { RaiseCounters } from '../pending-raise.ts';
import { volumes } from './locations.ts';
import { memberStore, RaftStore } from './raft-store.ts';

/** Returns the storage of a member that runs one group. */
export function diskStorage(
  place: StoreLocation,
  open: OpenVolume | undefined,
  machine?: MachineMark,
  disk?: Disk,
  raiseCounters?: RaiseCounters,
  host: StorageHost = storageHost(undefined),
): CoreStorage<RaftMember> {
  let isLoaded = false;
  return volumeStorage(volumes.on(disk), place, open, (volume) => {
    const store = memberStore(volume);
    const records = new RaftStore(store);
    // After a reopen, the version that `load` wrote may have been lost with the failed sync.
    if (isLoaded && machine !== undefined) records.runs(machine);
    return {
      store,
      async load() {
        const durable = await stepByStep(host, records.loadIncrementally());
        const { cluster, self } = durable;
        if (cluster === place.cluster && self === place.self) {
          if (machine !== undefined) records.runs(machine);
          isLoaded = true;
          const snapshot = raiseCounters?.(store, durable);
          if (snapshot === undefined) return durable;
          await records.writeAll([{ kind: 'log-snapshot', snapshot }]);
          await volume.sync();
          return { ...durable, snapshot, entries: [] };
        }
        throw raftError(
          'TROUPE_RAFT_FOREIGN_STORE',
          `The store at ${place.path} belongs to ${self} of ${cluster}, not to ${place.self} of the cluster ${place.cluster}. Give each cluster its own directory.`,
          { path: place.path, expected: `${place.cluster}/${place.self}`, got: `${cluster}/${self}` },
        );
      },
      writeAll: (group) => records.writeAll(group),
    };
  });
}
