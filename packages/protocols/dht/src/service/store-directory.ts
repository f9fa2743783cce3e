/**
 * The files of a store on disk. `store.json` identifies the store, `raft/ID` holds the Raft log of a voter, `members/ID`
 * holds the keys of a member, and `joining/ID` and `leaving/ID` mark a change that has not finished.
 *
 * A first start writes the manifest as `store.json.new`, and renames it when the members run. A start that finds only
 * that file continues with the volumes that exist.
 */
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Disk, optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import {
  type ClientHost,
  type Lifetime,
  type OpenBackup,
  openBackup,
  type PreparedDirectory,
  prepareDirectory,
  readText,
  removeDurably,
  restoring,
  type StorageOption,
  writeDurably,
} from '@troupe/service-kit';
import { mustHaveOwnDirectory } from '@troupe/service-kit/internal';
import type { Layout, Ring } from '../index.ts';
import { groupName } from './actors.ts';
import { controlPlan, restoreMember, subjectOf } from './backup.ts';
import { ChangeMarkers, parsed } from './change-markers.ts';
import { VOTERS_MAX } from './control-group.ts';
import { dhtError } from './errors.ts';
import { mustListFounders } from './member-list.ts';
import type { VolumeLocation } from './member-storage.ts';
import type { StoreSettings } from './options.ts';

interface Manifest {
  readonly format: typeof FORMAT;
  readonly version: number;
  /** Distinguishes stores that have the same name. */
  readonly id: string;
  readonly layout: Layout;
  /** The members that the store was created with. Release 0.1 did not record them. */
  readonly founders?: readonly string[];
}

const FORMAT = 'troupe-dht';
const VERSION = 1;
export const MANIFEST = 'store.json';
const PENDING = 'store.json.new';
/** An empty volume that excludes other processes while the store is created. Afterwards, the members' volumes do. */
const LOCK = 'lock';
/** The errors of the file system that show a wrong path rather than a failing disk. */
const UNUSABLE: readonly unknown[] = ['EEXIST', 'ENOTDIR', 'EACCES', 'EROFS'];

export class StoreDirectory {
  readonly path: string;
  readonly raftPath: string;
  readonly joins: ChangeMarkers;
  readonly leaves: ChangeMarkers;
  readonly #disk: Disk;
  readonly #manifest: Manifest;
  /** The backup from which a new store is being created. */
  #restore: { readonly host: ClientHost; readonly backup: OpenBackup } | undefined;
  #finishCreation: (() => Promise<void>) | undefined;

  private constructor(disk: Disk, path: string, manifest: Manifest, finishCreation?: () => Promise<void>) {
    this.path = path;
    this.raftPath = join(path, 'raft');
    this.joins = new ChangeMarkers(disk, join(path, 'joining'));
    this.leaves = new ChangeMarkers(disk, join(path, 'leaving'));
    this.#disk = disk;
    this.#manifest = manifest;
    this.#finishCreation = finishCreation;
  }

  /**
   * Opens the store in a directory, or begins to create it. The directory stays locked until the lifetime closes.
   *
   * @throws (rejects) TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_WRONG_RING, TROUPE_GROUP_MISMATCH, TROUPE_STORAGE_…
   */
  static async open(
    lifetime: Lifetime,
    storage: Exclude<StoreSettings['storage'], 'memory'>,
    settings: StoreSettings,
  ): Promise<StoreDirectory> {
    const { host } = lifetime;
    const { disk } = host;
    const path = disk.resolve(storage.directory);
    const { firstRing, process } = settings;
    const restore = await openBackup(lifetime, storage, subjectOf(firstRing.layout));
    // Further processes would be refilled by the others, which lack the partitions that only they own.
    if (restore !== undefined && process !== undefined && firstRing.members.length > VOTERS_MAX)
      throw optionInvalid(
        'processes',
        `at most ${VOTERS_MAX} for a restore (others can join later)`,
        firstRing.members.length,
      );
    lifetime.defer(await disk.lock(join(path, MANIFEST)));
    const prepared = await prepareDirectory(host, {
      ...groupName(settings.name),
      storage,
      restore,
      lastPart: MANIFEST,
      isForeign: () => true,
      foreign: 'TROUPE_DHT_FOREIGN_DIRECTORY',
    }).catch((error: Error) => {
      if (!UNUSABLE.includes((error.cause as { readonly code?: unknown } | undefined)?.code)) throw error;
      throw foreign(path, `it cannot be used as a directory (${error.message}). Choose another path`);
    });
    const unlock = prepared.isNew ? await lockForCreation(lifetime, join(path, LOCK)) : undefined;
    // Another process may have finished the creation just before this one took the lock.
    const text = await readText(disk, join(path, MANIFEST));
    if (text === undefined && unlock !== undefined) {
      const begun = await StoreDirectory.#begin(lifetime, prepared, settings, unlock);
      begun.#restore = restore && { host, backup: restore };
      return begun;
    }
    const opened = new StoreDirectory(disk, path, checked(path, text, settings.firstRing.layout));
    await unlock?.();
    await disk.remove(join(path, LOCK));
    // The last start may have been killed between renaming the manifest and syncing the directory.
    await disk.syncDirectory(path);
    if (settings.process !== undefined) await opened.#mustBelongTo(settings.process.self);
    return opened;
  }

  static async #begin(
    { host }: Lifetime,
    prepared: PreparedDirectory,
    settings: StoreSettings,
    unlock: () => Promise<void>,
  ): Promise<StoreDirectory> {
    const { disk } = host;
    const { path } = prepared;
    const { layout, members } = settings.firstRing;
    const pending = join(path, PENDING);
    // An attempt that created no volume does not bind this one to its options.
    if ((await ownersIn(disk, path)).length === 0) {
      const founders = members.map(({ id }) => id);
      // The Raft group may already know the interrupted start by its id.
      const id = parsed<Manifest>(await readText(disk, pending))?.id ?? host.randomId();
      const manifest: Manifest = { format: FORMAT, version: VERSION, id, layout, founders };
      await writeDurably(disk, pending, `${JSON.stringify(manifest, null, 2)}\n`);
    }
    const manifest = checked(path, await readText(disk, pending), layout);
    mustListFounders(settings, manifest.founders ?? []);
    await disk.makeDirectory(join(path, 'members'));
    const begun = new StoreDirectory(disk, path, manifest, async () => {
      await disk.rename(pending, join(path, MANIFEST));
      await disk.syncDirectory(path);
      await unlock();
      await disk.remove(join(path, LOCK));
      await prepared.created();
    });
    if (settings.process !== undefined) await begun.#mustBelongTo(settings.process.self);
    return begun;
  }

  /** Whether the store is still being created. Once it is complete, a missing volume means lost data. */
  get isNew(): boolean {
    return this.#finishCreation !== undefined;
  }

  get id(): string {
    return this.#manifest.id;
  }

  get founders(): readonly string[] | undefined {
    return this.#manifest.founders;
  }

  /** Identifies the restore that is in progress. */
  get restoreId(): string | undefined {
    return this.#restore?.backup.id;
  }

  /** Marks a new store as complete. */
  async created(): Promise<void> {
    await this.#finishCreation?.();
    this.#finishCreation = this.#restore = undefined;
  }

  /** Returns the storage of the store's Raft group. */
  raftStorage(create: boolean): StorageOption {
    const plan = create && this.#restore ? controlPlan(this.#restore.host, this.#restore.backup) : undefined;
    return restoring({ directory: this.raftPath, create }, plan);
  }

  /** During a restore, creates the volumes of these founders with their keys. */
  async restoreMembers(ids: Iterable<string>, ring: Ring): Promise<void> {
    if (this.#restore === undefined) return;
    const { host, backup } = this.#restore;
    for (const id of ids) await restoreMember(host, backup, ring, id as NodeId, this.volumeOf(id));
  }

  /** Lists the members that have a Raft log. */
  voters(): Promise<readonly string[]> {
    return this.#disk.volumesIn(this.raftPath);
  }

  /** Lists the members that have a volume for their keys. */
  members(): Promise<readonly string[]> {
    return this.#disk.volumesIn(join(this.path, 'members'));
  }

  volumeOf(id: string): VolumeLocation {
    const { layout, id: storeId } = this.#manifest;
    return { path: join(this.path, 'members', id), owner: `${layout.store}/${storeId}/${id}` };
  }

  hasMember(id: string): Promise<boolean> {
    return this.#disk.exists(this.volumeOf(id).path);
  }

  /**
   * Records that a member is joining, so that the join can be repeated after a crash.
   *
   * @throws (rejects) TROUPE_DHT_FOREIGN_DIRECTORY for a former member's data, which could bring deleted keys back
   */
  async beginJoin(id: string, node: string): Promise<void> {
    await mustHaveOwnDirectory(this.#disk, this.volumeOf(id).path);
    if ((await this.hasMember(id)) && !(await this.joins.has(id)))
      throw foreign(this.volumeOf(id).path, 'it holds the data of a former member. Delete it, or choose another id');
    await this.joins.add(id, node);
  }

  async deleteMember(id: string): Promise<void> {
    const { path } = this.volumeOf(id);
    if (await this.#disk.exists(dirname(path))) await removeDurably(this.#disk, path);
    await this.joins.delete(id);
    await this.leaves.delete(id);
  }

  /** Deletes the files of the members that left just before the store stopped. */
  async finishLeaves(members: readonly string[]): Promise<void> {
    for (const id of (await this.leaves.all()).keys()) if (!members.includes(id)) await this.deleteMember(id);
  }

  async deleteVoter(id: string): Promise<void> {
    if (await this.#disk.exists(this.raftPath)) await removeDurably(this.#disk, join(this.raftPath, id));
  }

  async #mustBelongTo(self: string): Promise<void> {
    const owners = await ownersIn(this.#disk, this.path);
    if (owners.length === 0 || owners.includes(self)) return;
    const advice = 'If this process was renamed, start it under its former name. Otherwise give it an empty directory';
    throw foreign(this.path, `it holds the data of ${owners.join(', ')}, but none of '${self}'. ${advice}`);
  }
}

/** Lists the members that have a volume. */
async function ownersIn(disk: Disk, path: string): Promise<string[]> {
  return [
    ...new Set([...(await disk.volumesIn(join(path, 'members'))), ...(await disk.volumesIn(join(path, 'raft')))]),
  ];
}

/** @throws (rejects) TROUPE_STORAGE_LOCKED */
async function lockForCreation(lifetime: Lifetime, path: string): Promise<() => Promise<void>> {
  const { disk } = lifetime.host;
  const volume = await disk.openVolume({ path, owner: FORMAT, create: true }).catch((error: unknown) => {
    if (!isTroupeError(error, 'TROUPE_STORAGE_EXISTS')) throw error;
    return disk.openVolume({ path, owner: FORMAT });
  });
  const unlock = (): Promise<void> => volume.close();
  lifetime.defer(unlock);
  return unlock;
}

function checked(path: string, text: string | undefined, layout: Layout): Manifest {
  const manifest = parsed<Manifest>(text);
  const isValid = manifest?.format === FORMAT && manifest.version === VERSION && Array.isArray(manifest.founders ?? []);
  if (!isValid || !manifest.layout) {
    throw foreign(path, `its ${MANIFEST} is not a store manifest of version ${VERSION}. Check the path`);
  }
  if (manifest.layout.store !== layout.store) {
    throw foreign(
      path,
      `it holds the store '${manifest.layout.store}', not '${layout.store}'. Check the option 'name'`,
    );
  }
  for (const [name, given] of Object.entries(layout)) {
    const stored = manifest.layout[name as keyof Layout];
    if (isDeepStrictEqual(stored, given)) continue;
    const message = `The store in ${path} was created with ${name} ${JSON.stringify(stored)}, not ${JSON.stringify(given)}. This option cannot change.`;
    throw dhtError('TROUPE_DHT_WRONG_RING', message);
  }
  return manifest;
}

function foreign(path: string, reason: string): Error {
  return dhtError('TROUPE_DHT_FOREIGN_DIRECTORY', `Cannot use ${path}: ${reason}.`, { path });
}
