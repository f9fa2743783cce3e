/** The storage of one incarnation of a member. */
import type { CoreStorage, Disk } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type VolumeErrors, Volumes, volumeStorage } from '@troupe/service-kit';
import { localDisk } from '@troupe/storage';
import { indexEntries, indexEntry, type Meta } from '../core/data/records.ts';
import type { Dht, Layout, Ring } from '../index.ts';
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

const ERRORS: VolumeErrors = {
  missing: 'TROUPE_STORAGE_MISSING',
  missingAdvice: 'Restart the store to have this member refilled.',
  exists: 'TROUPE_STORAGE_EXISTS',
  foreign: 'TROUPE_STORAGE_OWNER',
  closed: 'TROUPE_STORAGE_CLOSED',
  final: ['TROUPE_STORAGE_MISSING', 'TROUPE_DHT_RECORD_MALFORMED'],
};

/**
 * Creates a missing volume when the member starts. That is safe, because a restarted member without records is refilled
 * before it serves. A volume that is reopened after a disk failure must exist.
 */
export function memberStorage(
  location: VolumeLocation | undefined,
  layout: Layout,
  disk: Disk = localDisk,
): CoreStorage<Dht> {
  if (location === undefined) return NO_STORAGE;
  const { path, owner } = location;
  const at = owner.lastIndexOf('/');
  const member = { path, cluster: owner.slice(0, at), self: owner.slice(at + 1) as NodeId };
  let hasStarted = false;
  const open = async () => await disk.openVolume({ path, owner, create: !hasStarted && !(await disk.exists(path)) });
  // A call to the disk lets the thread do other work, on every host.
  const pause = () => disk.exists(path);
  return volumeStorage<Dht>(new Volumes(ERRORS, disk), member, open, (volume) => {
    const log = new RecordLog(volume.open(LOG_NAME, { create: !volume.stores().includes(LOG_NAME) }));
    let isLoaded = false;
    return {
      async load() {
        // Each page goes straight into the index, so reopening needs no more memory than running.
        const index = indexEntries(layout, []);
        let meta: Meta | null = null;
        await log.load(pause, (record) => {
          meta = record.meta ?? meta;
          for (const [at, key] of record.keys.entries()) indexEntry(index, key, record.entries[at] ?? null);
        });
        hasStarted = isLoaded = true;
        return meta === null ? undefined : { meta, entries: new Map(), index };
      },
      writeAll(records) {
        if (isLoaded) return void log.append(records);
        // Cleaning must know which records of the reopened log are live.
        return log.load(pause).then(() => {
          isLoaded = true;
          log.append(records);
        });
      },
    };
  });
}

/** Returns the newest ring in the records of a stopped member. */
export async function storedRing(disk: Disk, location: VolumeLocation): Promise<Ring | undefined> {
  const volume = await disk.openVolume(location);
  try {
    if (!volume.stores().includes(LOG_NAME)) return undefined;
    let ring: Ring | undefined;
    await new RecordLog(volume.open(LOG_NAME)).load(
      () => disk.exists(location.path),
      ({ meta }) => (ring = meta?.ring ?? ring),
    );
    return ring;
  } finally {
    await volume.close();
  }
}
