/**
 * Replaces a Raft group that has permanently lost its majority with a new group of one voter. The new group has another
 * origin, so the former voters cannot take part in it. The members keep their keys.
 *
 * Its first state is saved as the backup `recovery/state`. A start that finds this file repeats the remaining steps.
 */
import { join } from 'node:path';
import { recover, start } from '@troupe/raft/service';
import { type ClientHost, findMembers, removeDurably, writeDurably } from '@troupe/service-kit';
import type { Ring } from '../index.ts';
import { controlName, DhtControl } from './actors.ts';
import { dhtError } from './errors.ts';
import { storedRing } from './member-storage.ts';
import type { ProcessSettings } from './options.ts';
import type { StoreDirectory } from './store-directory.ts';

/** The survivor may have a long log to apply. */
const SLOW = { timeout: 600_000 } as const;

export class Recovery {
  readonly #host: ClientHost;
  readonly #files: StoreDirectory;
  readonly #name: string;
  readonly #scratchName: string;
  readonly #path: string;
  readonly #state: string;

  constructor(host: ClientHost, store: string, files: StoreDirectory) {
    this.#host = host;
    this.#files = files;
    this.#name = controlName(store);
    this.#scratchName = `${store}.recovery`;
    this.#path = join(files.path, 'recovery');
    this.#state = join(this.#path, 'state');
  }

  get isPrepared(): Promise<boolean> {
    return this.#host.disk.exists(this.#state);
  }

  /**
   * Carries out `recoverFrom`. The file `recovered` keeps a process that restarts with the option from recovering again.
   *
   * @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_DHT_INVALID
   */
  async inCluster({ self, recovers }: ProcessSettings, first: Ring): Promise<void> {
    const { disk } = this.#host;
    const marker = join(this.#files.path, 'recovered');
    const hasRecovered = await disk.exists(marker);
    if (hasRecovered && !recovers) await removeDurably(disk, marker);
    if (!(await this.isPrepared)) {
      if (hasRecovered || !recovers) return;
      await this.#mustBeSoleSurvivor(self, first.layout.store);
      await this.prepare(
        (await this.#files.voters()).find((id) => id === self),
        first,
      );
    }
    await writeDurably(disk, marker, '{"version":1}\n');
    await this.finish(self);
  }

  async #mustBeSoleSurvivor(self: string, store: string): Promise<void> {
    const { path } = this.#files;
    if (!(await this.#files.hasMember(self))) {
      const message = `Cannot recover '${store}' from '${self}': ${path} holds none of its keys. Check the mount, or name another process.`;
      throw dhtError('TROUPE_STORAGE_MISSING', message, { path });
    }
    const running = [...(await findMembers(this.#host, { protocol: 'raft', group: this.#name })).keys()];
    if (running.length === 0) return;
    const message = `Cannot recover '${store}' while the voters ${running.join(', ')} are running. Stop them, or remove recoverFrom if a majority is left.`;
    throw dhtError('TROUPE_DHT_INVALID', message, { running });
  }

  /**
   * Saves the newest ring that a local member or the survivor knows, with the survivor's strong keys.
   *
   * @param survivor the voter with the most recent log, or undefined if all logs are lost
   */
  async prepare(survivor: string | undefined, first: Ring): Promise<void> {
    const { disk, owner, node } = this.#host;
    const name = this.#scratchName;
    const directory = join(this.#path, 'raft');
    let ring = first;
    for (const id of await this.#files.members()) {
      const stored = await storedRing(disk, this.#files.volumeOf(id));
      if (stored !== undefined && stored.epoch >= ring.epoch) ring = stored;
    }
    await disk.remove(this.#path);
    await disk.makeDirectory(this.#path);
    if (survivor !== undefined) {
      const from = { directory: this.#files.raftPath, name: this.#name, survivor };
      const openVolume = disk.openVolume.bind(disk);
      await recover({ ...from, newName: name, newDirectory: directory, acceptLoss: true, openVolume });
    }
    const storage = survivor === undefined ? 'memory' : { directory };
    await using group = await start(owner, { machine: DhtControl, name, nodes: { [survivor ?? node]: node }, storage });
    await group.propose({ kind: 'recover', ring }, SLOW);
    await group.backup(this.#state, SLOW);
  }

  /** Moves the former logs to `.replaced`, and creates the log of the new group's only voter. */
  async finish(voter: string): Promise<void> {
    const { disk, owner, node, log } = this.#host;
    const { path, raftPath } = this.#files;
    const replaced = join(path, '.replaced');
    if (await disk.exists(raftPath)) {
      await disk.makeDirectory(replaced);
      await disk.rename(raftPath, join(replaced, `raft-${this.#host.randomId()}`));
      for (const changed of [replaced, path]) await disk.syncDirectory(changed);
    }
    const storage = { directory: raftPath, restore: { file: this.#state, from: this.#scratchName } };
    await (await start(owner, { machine: DhtControl, name: this.#name, nodes: { [voter]: node }, storage })).close();
    await removeDurably(disk, this.#state);
    await removeDurably(disk, this.#path);
    log.warn({ path, voter }, 'recovered a store without a majority: writes that only the lost members had are gone');
  }
}
