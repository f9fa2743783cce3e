/**
 * A simulated disk as one incarnation of a thread sees it. An operation is a series of steps, and each step is an event
 * on that thread. When the thread crashes, its remaining steps never happen and its locks are free.
 */

import { posix } from 'node:path';
import type { Disk, Table, TableOptions, Volume, VolumeOptions } from '@troupe/actors/host';
import { assertOption } from '@troupe/protocol';
import { isStray } from '@troupe/storage/internal';
import {
  type Device,
  diskFailed,
  diskFull,
  fileFailure,
  foreignOwner,
  storeInUse,
  TableImage,
  VolumeImage,
  volumeExists,
  volumeMissing,
} from '@troupe/storage/memory';
import { TIMER } from '../actors/nodes/cluster.ts';
import type { SimHost } from '../actors/nodes/sim-host.ts';
import { isCount } from '../is-count.ts';
import { DirectoryNode, FileNode, systemError } from './file-tree.ts';
import type { SimDisk } from './sim-disk.ts';

/** The disk of a simulated process, with methods that inject faults. */
export interface SimulatedDisk extends Disk {
  /** Makes every write that needs space fail with `TROUPE_STORAGE_FULL`, until `free` is called. */
  fill(): void;
  /** Ends the effect of `fill`. */
  free(): void;
  /** Makes each step of an operation take `ticks` more ticks, until faults stop. 0 restores full speed. */
  slow(ticks: number): void;
  /** Replaces the disk with an empty one. Open volumes and tables fail at their next sync. */
  wipe(): void;
  /**
   * Copies a directory at one moment, as a snapshot of a cloud volume does. The process may be running.
   *
   * @param directory by default, the whole disk
   * @throws ENOENT if the directory does not exist
   */
  copy(directory?: string): DiskCopy;
  /**
   * Replaces a directory with a copy from any disk. Open volumes and tables in it fail at their next sync.
   *
   * @param directory by default, the one that was copied
   */
  replace(copy: DiskCopy, directory?: string): void;
}

/** The result of `SimulatedDisk.copy`. It can be used any number of times. */
export interface DiskCopy {
  readonly directory: string;
  /** @internal */
  readonly contents: unknown;
}

/** The names that LMDB volumes use for their data file and for a directory that is being created. */
const DATA_FILE = 'data.mdb';
const PART = '.part';
/** How long `lock` waits for the holder, and the pause between its attempts, in ticks. */
const LOCK_WAIT_MAX = 1_000;
const LOCK_PAUSE = 10;

type Image = VolumeImage | TableImage;

export class DiskView implements SimulatedDisk {
  private readonly disk: SimDisk;
  private readonly host: SimHost;

  constructor(disk: SimDisk, host: SimHost) {
    this.disk = disk;
    this.host = host;
  }

  /** The working directory is `/`, so that a run does not depend on the machine. */
  resolve(path: string): string {
    return posix.resolve('/', path.replaceAll('\\', '/'));
  }

  exists(path: string): Promise<boolean> {
    return this.attempt('read', path, (at) => this.disk.files.find(at) !== undefined);
  }

  list(directory: string): Promise<string[]> {
    return this.attempt('list', directory, (at) => this.disk.files.list(at));
  }

  readFile(path: string, { offset, length } = { offset: 0, length: Infinity }): Promise<Uint8Array | undefined> {
    return this.attempt('read', path, (at) => {
      const node = this.disk.files.find(at);
      if (node === undefined || node instanceof FileNode)
        return node && Buffer.from(node.bytes.subarray(offset, offset + length));
      throw systemError(node instanceof DirectoryNode ? 'EISDIR' : 'ENOTSUP');
    });
  }

  async writeFile(path: string, data: Uint8Array | string, { exclusive = false } = {}): Promise<void> {
    const bytes = Buffer.from(data);
    const file = await this.attempt('write', path, (at) => {
      if (exclusive && this.disk.files.find(at) !== undefined) throw systemError('EEXIST');
      return this.disk.files.truncate(at);
    });
    await this.write(path, file, () => bytes);
  }

  async appendFile(path: string, data: Uint8Array): Promise<void> {
    const bytes = Buffer.from(data);
    const file = await this.attempt('write', path, (at) => {
      const node = this.disk.files.find(at);
      if (node instanceof FileNode) return node;
      throw systemError(node === undefined ? 'ENOENT' : 'EISDIR');
    });
    await this.write(path, file, () => Buffer.concat([file.bytes, bytes]));
  }

  private async write(path: string, file: FileNode, contents: () => Uint8Array): Promise<void> {
    await this.attempt('write', path, () => {
      this.injectFault(true);
      file.bytes = contents();
    });
    await this.attempt('write', path, () => {
      this.injectFault(false);
      file.synced = file.bytes;
    });
  }

  makeDirectory(path: string): Promise<void> {
    return this.attempt('create', path, (at) => {
      this.injectFault(this.disk.files.find(at) === undefined);
      this.disk.files.makeDirectory(at);
    });
  }

  rename(from: string, to: string): Promise<void> {
    return this.attempt('rename', from, (at) => {
      this.injectFault(false);
      this.disk.files.rename(at, this.resolve(to));
    });
  }

  remove(path: string): Promise<void> {
    return this.attempt('remove', path, (at) => {
      this.injectFault(false);
      this.disk.files.remove(at);
    });
  }

  syncDirectory(path: string): Promise<void> {
    return this.attempt('sync', path, (at) => {
      this.injectFault(false);
      this.disk.files.syncDirectory(at);
    });
  }

  volumesIn(directory: string): Promise<string[]> {
    return this.attempt('list', directory, (at) =>
      this.disk.files.list(at).filter((name) => !name.endsWith(PART) && this.imageAt(`${at}/${name}`) !== undefined),
    );
  }

  async openVolume({ path: given, owner, create }: VolumeOptions): Promise<Volume> {
    const path = this.resolve(given);
    if (create === true) await this.place(path, new VolumeImage(owner));
    const image = await this.claim(path, create === true);
    if (!(image instanceof VolumeImage)) throw foreignOwner(path, owner, image.owner);
    return image.open(path, owner, this.deviceOf(path, image));
  }

  async openTable({ path: given, owner }: TableOptions): Promise<Table> {
    const path = this.resolve(given);
    const isNew = this.imageAt(path) === undefined;
    if (isNew) await this.place(path, new TableImage(owner));
    const image = await this.claim(path, isNew);
    if (!(image instanceof TableImage)) throw foreignOwner(path, owner, image.owner);
    return image.open(path, owner, this.deviceOf(path, image));
  }

  async lock(path: string): Promise<() => void> {
    const { locks } = this.disk;
    const name = this.resolve(path);
    await this.step('lock');
    for (let waited = 0; locks.get(name)?.host.isAlive === true; waited += LOCK_PAUSE) {
      if (waited >= LOCK_WAIT_MAX) throw storeInUse(path, 0);
      await this.after(LOCK_PAUSE, TIMER);
    }
    locks.set(name, this);
    let isHeld = true;
    return () => {
      if (isHeld && this.host.isAlive) locks.delete(name);
      isHeld = false;
    };
  }

  fill(): void {
    this.disk.fill();
  }

  free(): void {
    this.disk.free();
  }

  slow(ticks: number): void {
    assertOption(isCount(ticks), 'ticks to be a non-negative integer', ticks);
    this.disk.slow(ticks);
  }

  wipe(): void {
    this.disk.wipe();
  }

  copy(directory = '/'): DiskCopy {
    return { directory, contents: this.disk.files.copyDirectory(this.resolve(directory)) };
  }

  replace(copy: DiskCopy, directory?: string): void {
    assertOption(copy?.contents instanceof DirectoryNode, 'a result of disk.copy()', copy);
    this.disk.files.replace(this.resolve(directory ?? copy.directory), copy.contents);
  }

  private imageAt(path: string): Image | undefined {
    const node = this.disk.files.find(`${path}/${DATA_FILE}`);
    return node instanceof VolumeImage || node instanceof TableImage ? node : undefined;
  }

  /** Creates a volume or table as LMDB volumes do: it fills a staging directory, which a crash can leave behind. */
  private async place(path: string, image: Image): Promise<void> {
    const parent = posix.dirname(path);
    const staging = posix.join(parent, `.${posix.basename(path)}${PART}`);
    await this.step('create');
    this.assertVacant(path);
    this.injectStoreFault(path, true);
    asStoreError(path, () => {
      const { files } = this.disk;
      files.makeDirectory(parent);
      files.remove(staging);
      files.create(staging, new DirectoryNode());
      files.create(`${staging}/${DATA_FILE}`, image);
      files.syncDirectory(staging);
    });
    await this.step('create');
    // A concurrent call for the same path has replaced the staging directory.
    if (![undefined, image].includes(this.imageAt(staging))) throw volumeExists(path);
    this.assertVacant(path);
    asStoreError(path, () => {
      const { files } = this.disk;
      if (files.list(path).length === 0) return files.rename(staging, path);
      files.remove(staging);
      files.create(`${path}/${DATA_FILE}`, image);
      files.syncDirectory(path);
    });
  }

  private assertVacant(path: string): void {
    const node = this.disk.files.find(path);
    if (node !== undefined && !(node instanceof DirectoryNode && node.entries.keys().every(isStray)))
      throw volumeExists(path);
  }

  /** Finds a volume or table and makes its path durable. Opening needs space, unless creating has just found some. */
  private async claim(path: string, isNew: boolean): Promise<Image> {
    await this.step('open');
    const image = this.imageAt(path);
    if (image === undefined) throw volumeMissing(path);
    this.injectStoreFault(path, !isNew);
    this.disk.files.makeDirectory(path);
    return image;
  }

  private deviceOf(path: string, image: Image): Device {
    return {
      sharesSyncs: true,
      choose: (_, n) => n - 1 - this.disk.chooseLoss('disk writes lost', n),
      place: async (target, copy) => {
        await this.place(this.resolve(target), copy);
        await this.claim(this.resolve(target), true);
      },
      sync: async () => {
        const hasWrites = image instanceof TableImage || image.unsyncedCount > 0;
        await this.step('sync');
        if (this.imageAt(path) !== image) return 'failed';
        return hasWrites ? this.disk.writeFault(true) : undefined;
      },
    };
  }

  private injectFault(needsSpace: boolean): void {
    const fault = this.disk.writeFault(needsSpace);
    if (fault !== undefined) throw systemError(fault === 'full' ? 'ENOSPC' : 'EIO');
  }

  private injectStoreFault(path: string, needsSpace: boolean): void {
    const fault = this.disk.writeFault(needsSpace);
    if (fault === 'full') throw diskFull(path, systemError('ENOSPC'));
    if (fault === 'failed') throw diskFailed(path, systemError('EIO'));
  }

  /** Runs one step of a file operation. `operation` gets the resolved path. */
  private async attempt<T>(action: string, path: string, operation: (at: string) => T): Promise<T> {
    await this.step(action);
    try {
      return operation(this.resolve(path));
    } catch (error) {
      throw fileFailure(action, path, error, (error as NodeJS.ErrnoException).code === 'ENOSPC');
    }
  }

  private step(action: string): Promise<void> {
    return this.after(this.host.isAlive ? this.disk.delay() : 0, `disk ${action}`);
  }

  private after(ticks: number, label: string): Promise<void> {
    const { host } = this;
    return new Promise((resolve) => {
      if (!this.host.isAlive) return;
      host.cluster.mustBeWithin(host);
      const event = host.cluster.plan(host, host.world.now + ticks, label, resolve);
      // All threads of a process share its disk, so the explorer must try every order of their steps.
      event.isGlobal = true;
    });
  }
}

function asStoreError(path: string, operation: () => void): void {
  try {
    operation();
  } catch (error) {
    throw diskFailed(path, error);
  }
}
