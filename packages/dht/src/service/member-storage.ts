/** The storage of one incarnation of a member. */
import type { CoreStorage, Disk } from '@troupe/actors';
import { assertDefined, isTroupeError } from '@troupe/protocol';
import { localDisk, type Volume } from '@troupe/storage';
import { indexEntries } from '../core/records.ts';
import type { Dht } from '../index.ts';
import { RecordLog } from './record-log.ts';

export interface VolumeLocation {
  readonly path: string;
  /** Names the store and the member. A volume with another owner is rejected. */
  readonly owner: string;
}

export const LOG_NAME = 'dht';

/**
 * An in-memory member persists nothing. With the lifetime 'thread', the runtime would keep it from starting again after
 * its node has crashed. The core handles that case itself by asking to be refilled.
 */
const NO_STORAGE: CoreStorage<Dht> = { lifetime: 'disk', load: () => undefined, append: () => undefined };

/** Creates a missing volume. That is safe, because a restarted member without records is refilled before it serves. */
export function memberStorage(location: VolumeLocation | undefined, disk: Disk = localDisk): CoreStorage<Dht> {
  if (location === undefined) return NO_STORAGE;
  let volume: Volume | undefined;
  let log: RecordLog | undefined;
  const isFull = (failure: unknown): boolean => isTroupeError(failure, 'TROUPE_STORAGE_FULL');
  return {
    lifetime: 'disk',
    async load() {
      await volume?.close();
      volume = await disk.openVolume({ ...location, create: !(await disk.exists(location.path)) });
      log = new RecordLog(volume.open(LOG_NAME, { create: !volume.stores().includes(LOG_NAME) }));
      // A call to the disk lets the thread do other work, on every host.
      const pause = () => disk.exists(location.path);
      const durable = await log.load(pause);
      if (durable?.meta == null) return durable;
      for (const indexing = indexEntries(durable.meta.ring.layout, durable.entries); ; await pause()) {
        const { done, value } = indexing.next();
        if (done) return { ...durable, index: value };
      }
    },
    append(records) {
      assertDefined(log, 'a loaded log').append(records);
      return assertDefined(volume, 'an open volume').sync({ atOnce: true });
    },
    isInUse: (failure) => isTroupeError(failure, 'TROUPE_STORAGE_LOCKED'),
    isFull,
    isFinal: (failure) => !isFull(failure),
    close: () => volume?.close(),
  };
}
