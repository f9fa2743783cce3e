/**
 * The files of a store on disk. `store.json` identifies the store and is written last when the store is created.
 * `raft/ID` holds the Raft log of a voter, and `members/ID` holds the keys of a member.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { optionInvalid } from '@troupe/actors';
import { bootstrap } from '@troupe/raft/service';
import { volumesIn } from '@troupe/storage';
import type { Layout } from '../index.ts';
import { controlName } from './actors.ts';
import { dhtError } from './errors.ts';
import type { VolumeLocation } from './member-storage.ts';

interface Manifest {
  readonly format: typeof FORMAT;
  readonly version: number;
  /** Distinguishes stores that have the same name. */
  readonly id: string;
  readonly layout: Layout;
}

const FORMAT = 'troupe-dht';
const VERSION = 1;
const MANIFEST = 'store.json';

export class StoreDirectory {
  /** Whether the store existed before this process opened it. */
  readonly isReopened: boolean;
  readonly raftPath: string;
  readonly #path: string;
  readonly #manifest: Manifest;

  private constructor(path: string, manifest: Manifest, isReopened: boolean) {
    this.#path = path;
    this.#manifest = manifest;
    this.isReopened = isReopened;
    this.raftPath = join(path, 'raft');
  }

  /**
   * Opens the store in a directory, or creates it if the directory is missing or empty.
   *
   * @param voters the members to create Raft logs for. Empty for a store across processes, which creates them later.
   * @throws (rejects) TROUPE_DHT_FOREIGN_DIRECTORY, TROUPE_DHT_WRONG_RING
   */
  static async open(directory: string, layout: Layout, voters: readonly string[]): Promise<StoreDirectory> {
    const path = resolve(directory);
    const file = join(path, MANIFEST);
    if (existsSync(file)) return new StoreDirectory(path, checked(path, await readFile(file, 'utf8'), layout), true);
    const names = await mkdir(path, { recursive: true })
      .then(() => readdir(path))
      .catch((error: Error) => {
        throw foreign(path, `it cannot be used as a directory (${error.message}). Choose another path`);
      });
    if (names.some((name) => name !== 'lost+found')) {
      throw foreign(path, `it is not empty and has no ${MANIFEST}. Use an empty directory for a new store`);
    }
    const manifest: Manifest = { format: FORMAT, version: VERSION, id: randomUUID(), layout };
    const created = new StoreDirectory(path, manifest, false);
    await mkdir(join(path, 'members'));
    if (voters.length > 0)
      await bootstrap({ cluster: controlName(layout.store), nodes: voters, directory: created.raftPath });
    await writeFile(`${file}.new`, `${JSON.stringify(manifest, null, 2)}\n`, { flush: true });
    await rename(`${file}.new`, file);
    await using handle = await open(path, 'r');
    await handle.sync();
    return created;
  }

  /** The members that have a Raft log. */
  voters(): readonly string[] {
    return volumesIn(this.raftPath);
  }

  volumeOf(id: string): VolumeLocation {
    const { layout, id: storeId } = this.#manifest;
    return { path: join(this.#path, 'members', id), owner: `${layout.store}/${storeId}/${id}` };
  }

  hasMember(id: string): boolean {
    return existsSync(this.volumeOf(id).path);
  }

  /** Old data could bring deleted keys back. @throws TROUPE_DHT_FOREIGN_DIRECTORY */
  mustBeUnused(id: string): void {
    const { path } = this.volumeOf(id);
    if (existsSync(path)) throw foreign(path, 'it holds the data of a former member. Delete it, or choose another id');
  }

  async deleteMember(id: string): Promise<void> {
    await rm(this.volumeOf(id).path, { recursive: true, force: true });
  }

  async deleteVoter(id: string): Promise<void> {
    await rm(join(this.raftPath, id), { recursive: true, force: true });
  }
}

/** @throws TROUPE_OPTION_INVALID unless the id can name a directory */
export function mustBeFileName(id: string): void {
  if (id === '.' || id === '..' || /[/\\\0]/.test(id)) {
    throw optionInvalid('the id of a member on disk', 'a file name without / or \\', id);
  }
}

function checked(path: string, text: string, layout: Layout): Manifest {
  let manifest: Manifest | null = null;
  try {
    manifest = JSON.parse(text) as Manifest | null;
  } catch {
    // Reported below.
  }
  if (manifest?.format !== FORMAT || manifest.version !== VERSION || !manifest.layout) {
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
