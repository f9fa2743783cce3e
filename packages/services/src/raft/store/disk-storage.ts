/**
 * A member's storage on a disk. What is persisted while a sync is under way makes the next group, so one sync serves many
 * commands. A disk that is full is tried again; after another failure of the disk the volume is opened anew: what of the failed
 * writes survived is then known, and records that build on what did not are of no effect.
 *
 * A volume that somebody else has opened meanwhile is never opened anew: 1. two systems start the same members; 2. each takes
 * the volumes back whenever it finds them gone, and acknowledges what it writes; 3. the other has not read that, and writes over it.
 */
import type { CoreStorage } from '@troupe/actors';
import { type CoreShape, isTroupeError } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import { raftError } from '../errors.ts';
import type { MachineMark, RaftMember } from '../member.ts';
import { type OpenVolume, openPlace, type Place } from './places.ts';
import { memberStore, RaftStore } from './raft-store.ts';
import { useAlone } from './sole-use.ts';

/** What a volume holds, as the records of a core. */
export interface VolumeRecords<S extends CoreShape> {
  /** Their fold. */
  load(): S['Durable'];
  /** In order; durable with the volume's next sync. Undefined where that is done at once. */
  writeAll(records: readonly S['Record'][]): Promise<void> | undefined;
  /** Whether something goes by them that is there still. */
  makesRoom?(records: readonly S['Record'][]): boolean;
}

/** What no further try mends: the store is another's by now, is not what was written, or refuses what it is given. */
const FINAL: ReadonlySet<string> = new Set([
  'TROUPE_STORAGE_REVOKED',
  // Of one that was ours, and had to be opened anew.
  'TROUPE_STORAGE_LOCKED',
  'TROUPE_STORAGE_BATCH',
  'TROUPE_STORAGE_CORRUPT',
  'TROUPE_STORAGE_TRUNCATED',
  'TROUPE_STORAGE_VERSION',
  'TROUPE_RAFT_FOREIGN_STORE',
  'TROUPE_RAFT_OTHER_MACHINE',
  'TROUPE_RAFT_STORE_DAMAGED',
]);
const isFinal = (failure: unknown): boolean => isTroupeError(failure) && FINAL.has(failure.code);

/** Of one group. */
export function diskStorage(
  place: Place,
  open: OpenVolume | undefined,
  machine?: MachineMark,
): CoreStorage<RaftMember> {
  let isLoaded = false;
  return volumeStorage(place, open, (volume) => {
    const records = new RaftStore(memberStore(volume));
    // Opened anew: what the load wrote may have gone with the sync that failed.
    if (isLoaded && machine !== undefined) records.runs(machine);
    return {
      load() {
        const durable = records.load();
        const { cluster, self } = durable;
        if (cluster === place.cluster && self === place.self) {
          if (machine !== undefined) records.runs(machine);
          isLoaded = true;
          return durable;
        }
        throw raftError(
          'TROUPE_RAFT_FOREIGN_STORE',
          `Expected the store of ${place.self} of the cluster ${place.cluster} at ${place.path}, got that of ${self} of ${cluster}. Give each cluster a directory of its own.`,
          { path: place.path, expected: `${place.cluster}/${place.self}`, got: `${cluster}/${self}` },
        );
      },
      writeAll: (group) => records.writeAll(group),
    };
  });
}

export function volumeStorage<S extends CoreShape>(
  place: Place,
  open: OpenVolume | undefined,
  recordsOf: (volume: Volume) => VolumeRecords<S>,
): CoreStorage<S> {
  let isOver = false;
  let sole: Promise<() => void> | undefined;
  let lost: unknown;
  /** What it refused is in the volume's memory still. */
  let isFull = false;
  let opened: { readonly volume: Volume; readonly records: VolumeRecords<S> } | undefined;

  const letGo = (): void => {
    sole?.then(
      (release) => release(),
      () => {},
    );
  };

  const mustGoOn = (): void => {
    if (isOver) throw raftError('TROUPE_RAFT_CLOSED', `Expected ${place.self} to go on, got its end. Start it again.`);
  };

  const openRecords = async () => {
    // It ended while it waited to be alone: the next incarnation may have the volume by now.
    mustGoOn();
    const volume = await openPlace(place, false, open);
    try {
      // It ended while its volume was being opened anew: the next incarnation is to find it closed.
      mustGoOn();
      opened = { volume, records: recordsOf(volume) };
      return opened;
    } catch (error) {
      await volume.close();
      throw error;
    }
  };

  return {
    lifetime: 'disk',
    isFinal,
    isInUse: (failure) => isTroupeError(failure, 'TROUPE_STORAGE_LOCKED'),
    isFull: (failure) => isTroupeError(failure, 'TROUPE_STORAGE_FULL'),
    async load() {
      try {
        // Others than the default may mean anything by a path.
        if (open === undefined) await (sole = useAlone(place.path));
        const { records, volume } = await openRecords();
        try {
          return records.load();
        } catch (error) {
          await volume.close();
          throw error;
        }
      } catch (error) {
        letGo();
        throw error;
      }
    },
    async append(group) {
      if (lost !== undefined) throw lost;
      try {
        const { volume, records } = opened ?? (await openRecords());
        // First, or each try of the core would add its records to those of the last. But not before what makes the room for that.
        if (isFull && records.makesRoom?.(group) !== true) await volume.sync();
        // Nothing is awaited that need not be: the disk goes to work within the turn.
        const writing = records.writeAll(group);
        if (writing !== undefined) await writing;
        await volume.sync({ atOnce: true });
        isFull = false;
      } catch (error) {
        if (isFinal(error)) lost = error;
        isFull = isTroupeError(error, 'TROUPE_STORAGE_FULL');
        if (!isFull) await giveUp();
        throw error;
      }
    },
    async close() {
      isOver = true;
      // Whoever comes next need not wait for a disk: it takes the volume over.
      letGo();
      await opened?.volume.close();
    },
  };

  async function giveUp(): Promise<void> {
    const former = opened;
    opened = undefined;
    await former?.volume.close().catch(() => {});
  }
}
