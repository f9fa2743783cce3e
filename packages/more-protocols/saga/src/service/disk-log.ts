/**
 * A saga log in a volume on a local disk. Each entry replaces or removes one saga, so only the latest entry of each saga
 * is live. Every write drops the entries before the oldest live one, and copies live entries that lag far behind to the
 * end. The number of entries therefore stays proportional to the number of sagas.
 *
 * The volume provides the fencing: it rejects a second process, and revokes an earlier opening in this process.
 */
import { join } from 'node:path';
import { assertDefined } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type ClientHost, type OpenBackup, placeRestored } from '@troupe/service-kit';
import type { LogStore, Volume } from '@troupe/storage';
import { decodeWrite, encodeWrite, type SagaRecord } from '../index.ts';
import { EPOCH, SAGAS } from './backup.ts';
import type { Claim, EncodedWrite, SagaLog } from './log.ts';

export const VOLUME_NAME = 'saga-log';
const STORE_NAME = 'sagas';
const EPOCH_NAME = 'epoch';
/** The log may have this many entries per saga, plus `SLACK_ENTRIES`, before live entries are copied. */
const ENTRIES_PER_SAGA = threshold('saga.disk-log.entriesPerSaga', 8, [2]);
const SLACK_ENTRIES = threshold('saga.disk-log.slackEntries', 1_000, [1, 2, 5]);
const READ_BYTES = threshold('saga.disk-log.readBytes', 2 ** 20, [1, 64, 1_024]);

export class DiskLog implements SagaLog {
  readonly #host: ClientHost;
  readonly #location: { readonly path: string; readonly owner: string };
  /** The index of each saga's latest entry, in ascending order. */
  readonly #live = new Map<string, number>();
  #unlock: (() => void) | undefined;
  #volume: Volume | undefined;
  #store: LogStore | undefined;

  constructor(host: ClientHost, directory: string, name: string) {
    this.#host = host;
    this.#location = { path: join(directory, VOLUME_NAME), owner: `saga/${name}` };
  }

  /** Only `start` creates the volume, so a restarting orchestrator never replaces a lost log. */
  static async create(host: ClientHost, directory: string, name: string): Promise<void> {
    const volume = await host.disk.openVolume({ ...new DiskLog(host, directory, name).#location, create: true });
    await volume.close();
  }

  /** Creates the volume from a backup, with a raised epoch. */
  static async restore(host: ClientHost, directory: string, name: string, backup: OpenBackup): Promise<void> {
    const location = new DiskLog(host, directory, name).#location;
    await placeRestored(host.disk, location.path, async (path) => {
      const volume = await host.disk.openVolume({ ...location, path, create: true });
      try {
        const store = volume.open(STORE_NAME, { create: true });
        let unsynced = 0;
        for await (const saga of backup.pages(SAGAS)) {
          store.write({ append: { from: store.lastIndex + 1, entries: [saga] } });
          unsynced += saga.length;
          if (unsynced < READ_BYTES.value) continue;
          await volume.sync();
          unsynced = 0;
        }
        await backup.counters.chooseTime(host);
        const epoch = backup.counters.raise(Number(new TextDecoder().decode(await backup.read(EPOCH))));
        store.write({ values: { [EPOCH_NAME]: new TextEncoder().encode(String(epoch)) } });
        await volume.sync();
      } finally {
        await volume.close();
      }
    });
  }

  async claim(): Promise<Claim> {
    this.#unlock = await this.#host.disk.lock(this.#location.path);
    const volume = (this.#volume = await this.#host.disk.openVolume(this.#location));
    const store = (this.#store = volume.open(STORE_NAME, { create: !volume.stores().includes(STORE_NAME) }));
    const sagas = new Map<string, SagaRecord>();
    this.#live.clear();
    for (let index = store.firstIndex; index <= store.lastIndex; await this.#host.nextTurn()) {
      for (const bytes of store.entries(index, store.lastIndex + 1, READ_BYTES.value)) {
        const { id, saga } = decodeWrite(bytes);
        this.#note(id, saga === null ? undefined : index);
        if (saga === null) sagas.delete(id);
        else sagas.set(id, saga);
        index++;
      }
    }
    const epoch = Number(new TextDecoder().decode(store.get(EPOCH_NAME))) + 1;
    store.write({ values: { [EPOCH_NAME]: new TextEncoder().encode(String(epoch)) } });
    await store.sync();
    return { epoch, sagas };
  }

  async write(writes: readonly EncodedWrite[]): Promise<boolean> {
    const store = assertDefined(this.#store, 'a claimed log');
    const from = store.lastIndex + 1;
    const entries: Uint8Array[] = [];
    const add = (id: string, saga: Uint8Array | null): void => {
      this.#note(id, saga === null ? undefined : from + entries.length);
      entries.push(saga ?? encodeWrite({ id, saga: null }));
    };
    for (const [id, saga] of writes) add(id, saga);
    const lagMax = ENTRIES_PER_SAGA.value * this.#live.size + SLACK_ENTRIES.value;
    let compact = from;
    let copiedBytes = 0;
    for (const [id, index] of this.#live) {
      if (from - index <= lagMax || copiedBytes >= READ_BYTES.value) {
        compact = Math.min(from, index);
        break;
      }
      const saga = store.entries(index, index + 1)[0] as Uint8Array;
      copiedBytes += saga.length;
      add(id, saga);
    }
    store.write({ compact, append: { from, entries } });
    await assertDefined(this.#volume, 'an open volume').sync({ atOnce: true });
    return true;
  }

  async release(): Promise<void> {
    const [volume, unlock] = [this.#volume, this.#unlock];
    this.#volume = this.#store = this.#unlock = undefined;
    try {
      await volume?.close();
    } finally {
      unlock?.();
    }
  }

  #note(id: string, index: number | undefined): void {
    this.#live.delete(id);
    if (index !== undefined) this.#live.set(id, index);
  }
}
