/**
 * Many groups on one node, kept in one volume: each has a store of its own, and one sync serves all that have written meanwhile.
 *
 * Stores are numbered: a key may be longer than a store's name, and one that was removed may come again, with a new log.
 */
import type { CoreStorage } from '@troupe/actors';
import { assertDefined, type Keyed, type NodeId, RETIRED } from '@troupe/protocol';
import { type Coalesced, plainFromBytes, plainToBytes, type Raft } from '@troupe/raft';
import { locationOf, type OpenVolume, type VolumeRecords, volumeStorage } from '@troupe/replication';
import type { LogStore, Volume } from '@troupe/storage';
import { volumes } from './locations.ts';
import { isIdentified, memberStore, RaftStore, withRoom } from './raft-store.ts';

type Groups = Keyed<Raft>;

export interface GroupStorageOptions {
  /** That in which `bootstrap` has made the stores of the cluster. */
  readonly directory: string;
  readonly cluster: string;
  readonly self: NodeId;
  /** Default: that of `@troupe/storage`, which is LMDB. */
  readonly openVolume?: OpenVolume;
}

/**
 * Keeps the groups of `keyed(raft)` on disk, coalesced or not: give it to `defineCore` as `storage`. As with one group, nothing is ever
 * made by a start: `bootstrap` the cluster before.
 */
export function groupStorage<S extends Groups | Coalesced = Coalesced>({
  directory,
  cluster,
  self,
  openVolume,
}: GroupStorageOptions): CoreStorage<S> {
  return volumeStorage<S>(
    volumes,
    locationOf(directory, cluster, self),
    openVolume,
    (volume) => new GroupStores(volume),
  );
}

const NAME = /^group\/(\d+)$/;
/** The value under which a store has its key. */
const KEY = 'key';

/** The groups in a volume. */
export class GroupStores implements VolumeRecords<Groups> {
  private readonly volume: Volume;
  private readonly member: LogStore;
  private readonly stores = new Map<string, LogStore>();
  private readonly opened = new Map<string, RaftStore>();
  private next = 0;

  /** @throws TROUPE_RAFT_STORE_DAMAGED */
  constructor(volume: Volume) {
    this.member = memberStore(volume);
    this.volume = volume;
    for (const name of volume.stores()) {
      const number = NAME.exec(name)?.[1];
      if (number === undefined) continue;
      this.next = Math.max(this.next, Number(number) + 1);
      const store = volume.open(name);
      const key = store.get(KEY);
      // One that a crash has left without a word has promised nothing; a former version left the stores of removed groups so.
      if (key === undefined || !isIdentified(store)) volume.drop(name);
      else this.stores.set(plainFromBytes(key) as string, store);
    }
    // A crash may have left some. Keys that are not numbered have no floor, and may look like numbers below 0.
    const { floor } = this;
    if (floor !== undefined) this.removeBelow(floor);
  }

  /** Of numbered groups: those below are retired. */
  get floor(): number | undefined {
    const floor = this.member.get(RETIRED);
    return floor && (plainFromBytes(floor) as number);
  }

  get keys(): readonly string[] {
    return [...this.stores.keys()].sort();
  }

  load(): Groups['Durable'] {
    const { floor } = this;
    const durable: Groups['Durable'] = new Map(floor === undefined ? [] : [[RETIRED, floor]]);
    for (const key of this.stores.keys()) durable.set(key, this.of(key).load());
    return durable;
  }

  async writeAll(records: readonly Groups['Record'][]): Promise<void> {
    for (const record of records) {
      if (record.kind === 'retired') {
        await this.retire(record.below);
        continue;
      }
      const { key } = record;
      // A member's first record: what is there is another's, whose removal the disk has missed.
      const isFirst = record.kind === 'record' && record.record.kind === 'identity';
      if (isFirst || record.kind === 'removed') this.remove(key);
      if (isFirst) await this.make(key);
      if (record.kind === 'record') await this.of(key).writeAll([record.record]);
    }
  }

  makesRoom(records: readonly Groups['Record'][]): boolean {
    return records.some((record) => {
      if (record.kind === 'removed') return this.stores.has(record.key);
      return record.kind === 'retired' && this.keys.some((key) => Number(key) < record.below);
    });
  }

  of(key: string): RaftStore {
    let group = this.opened.get(key);
    if (group === undefined) {
      group = new RaftStore(assertDefined(this.stores.get(key), 'the identity of a group as its first record'));
      this.opened.set(key, group);
    }
    return group;
  }

  /** One that a crash leaves without an identity is none. */
  async make(key: string): Promise<void> {
    const store = this.volume.open(`group/${this.next++}`, { create: true });
    await withRoom(store, () => store.write({ values: { [KEY]: plainToBytes(key) } }));
    this.stores.set(key, store);
  }

  /** The floor comes first: a group that is gone without it could come again, and would have forgotten its votes. */
  async retire(below: number): Promise<void> {
    await withRoom(this.member, () => this.member.write({ values: { [RETIRED]: plainToBytes(below) } }));
    this.removeBelow(below);
  }

  private removeBelow(floor: number): void {
    for (const key of this.stores.keys()) if (Number(key) < floor) this.remove(key);
  }

  private remove(key: string): void {
    const store = this.stores.get(key);
    if (store === undefined) return;
    this.volume.drop(store.name);
    this.stores.delete(key);
    this.opened.delete(key);
  }
}
