/** Opens the volumes of replicas, and reports a missing, existing or foreign store with the protocol's own error codes. */
import type { Disk } from '@troupe/actors';
import { type ErrorCode, isTroupeError, TroupeError } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import { currentDisk } from '../current-host.ts';
import type { OpenVolume, StoreLocation } from './location.ts';
import { readOrigin, writeOrigin } from './origin.ts';
import { mustHaveOwnDirectory } from './own-directory.ts';

/** A protocol's error codes and advice for problems with a store. */
export interface VolumeErrors {
  readonly missing: ErrorCode;
  /** How to create a store, as full sentences. */
  readonly missingAdvice: string;
  /** What to do if a member's store is permanently lost, as full sentences. By default, a backup is restored. */
  readonly lostAdvice?: string;
  readonly exists: ErrorCode;
  /** The store belongs to another replica or cluster. */
  readonly foreign: ErrorCode;
  /** The replica stopped while its volume was being opened. */
  readonly closed: ErrorCode;
  /** Further codes that a retry cannot fix, such as that of a damaged store. */
  readonly final: readonly ErrorCode[];
}

/** The volume operations of one protocol. */
export class Volumes {
  readonly errors: VolumeErrors;
  readonly #disk: Disk | undefined;

  constructor(errors: VolumeErrors, disk?: Disk) {
    this.errors = errors;
    this.#disk = disk;
  }

  /** The disk that holds the volumes. */
  get disk(): Disk {
    return this.#disk ?? currentDisk();
  }

  /** Returns the same operations on a host's disk. */
  on(disk: Disk | undefined): Volumes {
    return new Volumes(this.errors, disk);
  }

  /**
   * Opens or creates a replica's volume.
   *
   * @throws (rejects) the `missing`, `exists` and `foreign` codes, and other TROUPE_STORAGE_… errors unchanged
   */
  async open(
    { path, cluster, self }: StoreLocation,
    create: boolean,
    open: OpenVolume = (options) => this.disk.openVolume(options),
  ): Promise<Volume> {
    const { errors } = this;
    const owner = `${cluster}/${self}`;
    try {
      return await open({ path, owner, ...(create && { create }) });
    } catch (cause) {
      if (isTroupeError(cause, 'TROUPE_STORAGE_MISSING'))
        throw new TroupeError(
          errors.missing,
          `There is no store of ${self} at ${path}. ${errors.missingAdvice} If the store existed before, check the path and the mount: it is never replaced by an empty one.${errors.lostAdvice === undefined ? '' : ` ${errors.lostAdvice}`}`,
          { data: { path, cluster, self }, cause },
        );
      if (isTroupeError(cause, 'TROUPE_STORAGE_EXISTS') || isTroupeError(cause, 'TROUPE_STORAGE_OWNER'))
        await mustHaveOwnDirectory(this.disk, path);
      if (isTroupeError(cause, 'TROUPE_STORAGE_EXISTS'))
        throw new TroupeError(
          errors.exists,
          `Cannot create the store of ${self}: ${path} is not empty. If the cluster is already bootstrapped, start it. If the member is joining again, move its old store away first.`,
          { data: { path, cluster, self }, cause },
        );
      if (isTroupeError(cause, 'TROUPE_STORAGE_OWNER') && errors.foreign !== cause.code)
        throw new TroupeError(
          errors.foreign,
          `The store at ${path} belongs to ${String(cause.data['owner'])}, not to ${self} of the cluster ${cluster}. To use that cluster, pass its name in the option 'name'. Otherwise give each cluster its own directory.`,
          { data: { path, expected: owner, got: cause.data['owner'] }, cause },
        );
      throw cause;
    }
  }

  /**
   * Creates all the volumes, or none. `initialize` runs only after all exist. Otherwise a repeated bootstrap could recreate one
   * lost store and then fail, leaving a replica that has forgotten its promises.
   *
   * @param origin written to each store, if given
   * @throws (rejects) the errors of `open` and `initialize`
   */
  async createAll(
    locations: readonly StoreLocation[],
    open: OpenVolume | undefined,
    origin: string | undefined,
    initialize: (volume: Volume, location: StoreLocation) => void | Promise<void>,
  ): Promise<void> {
    const created: { readonly location: StoreLocation; readonly volume: Volume }[] = [];
    try {
      for (const location of locations) created.push({ location, volume: await this.open(location, true, open) });
      for (const { location, volume } of created) {
        if (origin !== undefined) await writeOrigin(location, origin, this.disk);
        await initialize(volume, location);
        await volume.sync();
      }
    } catch (error) {
      for (const { location, volume } of created) {
        await volume.close();
        if (open === undefined) await this.disk.remove(location.path).catch(() => {});
      }
      throw error;
    }
    for (const { volume } of created) await volume.close();
  }

  /**
   * Opens a volume that no replica is using, runs `work` on it and closes it.
   *
   * @throws (rejects) TROUPE_STORAGE_LOCKED, and the errors of `open`
   */
  async use<T>(
    location: StoreLocation,
    open: OpenVolume | undefined,
    work: (volume: Volume) => T | Promise<T>,
  ): Promise<T> {
    const unlock = open === undefined ? await this.disk.lock(location.path) : undefined;
    try {
      const volume = await this.open(location, false, open);
      try {
        return await work(volume);
      } finally {
        await volume.close();
      }
    } finally {
      unlock?.();
    }
  }

  /**
   * Returns the origin that these stores share. Stores without a readable origin are ignored.
   *
   * @throws (rejects) the `foreign` code if the stores have different origins
   */
  async commonOrigin(locations: readonly StoreLocation[]): Promise<string | undefined> {
    const members = new Map<string, string[]>();
    for (const location of locations) {
      const origin = await readOrigin(location, this.disk);
      if (origin !== undefined) members.set(origin, [...(members.get(origin) ?? []), location.self]);
    }
    if (members.size <= 1) return [...members.keys()][0];
    // Opening a store of a differently named cluster gives a more specific error.
    for (const location of locations)
      await this.use(location, undefined, () => {}).catch((error: unknown) => {
        if (isTroupeError(error, this.errors.foreign)) throw error;
      });
    const groups = [...members.values()];
    throw new TroupeError(
      this.errors.foreign,
      `The stores belong to ${groups.length} clusters that were bootstrapped, restored or recovered separately: ${groups.map((ids) => ids.join(', ')).join('; ')}. Nothing was started. Start only the members that belong together.`,
      { data: { groups } },
    );
  }
}
