/**
 * Keeps the record of the group in the volumes of this process's members, so that an older copy or another store's volume
 * is rejected. A store's origin is that of its first Raft group. The members keep it when a recovery replaces that group.
 */
import { join } from 'node:path';
import type { NodeId } from '@troupe/protocol';
import { listMember, type StoreLocation, writeDurably } from '@troupe/service-kit';
import { askPresences, RecordKeeper, readOrigin } from '@troupe/service-kit/internal';
import { controlName, groupName } from './actors.ts';
import type { StoreContext } from './controller.ts';
import { REFILL_ADVICE } from './errors.ts';

type RunningMember = Parameters<RecordKeeper['started']>[1];

interface Running {
  readonly origin: string | undefined;
  readonly member: RunningMember;
  /** Resolves when the volume has its origin and its first stamp. */
  written: Promise<void>;
}

export class MemberRecords {
  readonly #keeper: RecordKeeper;
  readonly #store: StoreContext;
  readonly #checked: NodeId[] = [];
  readonly #running = new Map<NodeId, Running>();
  /** Answers the other processes, and shows the member in `troupe cluster status`. */
  #listing: AsyncDisposable | undefined;

  constructor(store: StoreContext) {
    const { host, settings } = store;
    this.#store = store;
    this.#keeper = new RecordKeeper(host, {
      ...groupName(settings.name),
      placement: { members: this.#checked, isClustered: settings.process !== undefined },
      locate: (self) => this.#locate(self),
      errors: { foreign: 'TROUPE_DHT_FOREIGN_DIRECTORY', lostAdvice: REFILL_ADVICE },
    });
  }

  /**
   * Compares the volumes of the members that are about to start with the group.
   *
   * @throws (rejects) TROUPE_GROUP_STORE_OUTDATED, TROUPE_DHT_FOREIGN_DIRECTORY
   */
  async check(ids: readonly string[]): Promise<void> {
    const { name, process } = this.#store.settings;
    const keeper = this.#store.files && this.#keeper;
    if (process !== undefined)
      this.#listing = await listMember(this.#store.host, groupName(name), process.self as NodeId, keeper);
    this.#checked.push(...(ids as readonly NodeId[]));
    await keeper?.check(this.#checked);
    for (const id of this.#checked) keeper?.mustMatch(id);
  }

  /** In a cluster, returns the origin in a member's volume, or else the one that the voters report. */
  async originOf(self: NodeId): Promise<string | undefined> {
    const { name } = this.#store.settings;
    const location = this.#locate(self);
    if (location === null) return undefined;
    const stored = await readOrigin(location, this.#store.host.disk);
    if (stored !== undefined) return stored;
    const all = await askPresences(this.#store.host);
    const voters = all.filter(({ group, phase }) => group === controlName(name) && phase === 'running');
    const members = all.filter(({ protocol, group }) => protocol === 'dht' && group === name);
    const known = members.find((each) => each.record?.origin && voters.some((voter) => voter.self === each.self));
    return known?.record?.origin ?? voters[0]?.origin;
  }

  /** Begins to stamp the volume of a member that has loaded it. */
  async started(self: NodeId, origin: string | undefined, member: RunningMember): Promise<void> {
    const written = this.#stamp(self, origin, member);
    this.#running.set(self, { origin, member, written });
    await written;
  }

  /** Writes the record and the origin again, for a member whose thread has restarted without its volume. */
  async recreated(self: NodeId): Promise<void> {
    const running = this.#running.get(self);
    if (running === undefined) return;
    await (running.written = running.written.then(async () => {
      const stored = await readOrigin(this.#locate(self) as StoreLocation, this.#store.host.disk);
      if (stored === undefined) await this.#stamp(self, running.origin, running.member);
    }));
  }

  async stopped(self: NodeId): Promise<void> {
    const running = this.#running.get(self);
    this.#running.delete(self);
    // A later write would create the folder of a deleted volume again.
    if (this.#keeper.rejectionOf(self) === undefined) await running?.written;
    await this.#keeper.stopped(self);
    // The listing may be answering the report that stops this member, so it stays.
    if (this.#keeper.rejectionOf(self) === undefined) await this.#listing?.[Symbol.asyncDispose]();
  }

  /** Call it before the members stop. */
  async close(): Promise<void> {
    await this.#keeper.close();
    await this.#listing?.[Symbol.asyncDispose]();
  }

  /** The members that were stopped because of their volumes. */
  get rejected(): Map<string, Error> {
    return new Map(
      this.#checked.flatMap((id) => {
        const error = this.#keeper.rejectionOf(id);
        return error === undefined ? [] : [[id, error]];
      }),
    );
  }

  async #stamp(self: NodeId, origin: string | undefined, member: RunningMember): Promise<void> {
    const { disk, log } = this.#store.host;
    const location = this.#locate(self);
    if (location === null) return;
    try {
      if ((await readOrigin(location, disk)) === undefined) {
        // The origin comes last, because a volume with an origin and no record counts as an older copy.
        await this.#keeper.created(self);
        if (origin !== undefined) await writeDurably(disk, join(location.path, 'origin'), origin);
      }
    } catch (err) {
      // A member with a full disk still serves reads.
      return log.warn({ member: self, err }, 'cannot write the record of a group');
    }
    await this.#keeper.started(self, member);
  }

  #locate(self: NodeId): StoreLocation | null {
    const { settings, files } = this.#store;
    return files === undefined ? null : { path: files.volumeOf(self).path, cluster: settings.name, self };
  }
}
