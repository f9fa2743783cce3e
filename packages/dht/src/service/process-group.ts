/**
 * The Raft group of a store across processes. The processes that created the store are its voters, and the others are
 * its clients. Each process keeps its own member in the ring, and removes members that have left `system.cluster`.
 */
import type { Cluster, System } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { membersOf } from '@troupe/raft';
import { start } from '@troupe/raft/service';
import { type ClientHost, clientHost, type RequestOptions } from '@troupe/service-kit';
import { activeMembers, findMember, type Ring, type RingCommand } from '../index.ts';
import { type ControlHandle, controlName, DhtControl } from './actors.ts';
import { commit, newestFirst, type Reconciled, ringOf, VOTERS_MAX } from './control-group.ts';
import type { ProcessSettings, StoreSettings } from './options.ts';
import type { StoreDirectory } from './store-directory.ts';

/** A start waits this long for a majority of the voters, which may be restarting too. */
const STARTING = { timeout: 60_000 } as const;

export class ProcessGroup {
  /** Whether the store has run before this start. A member without records has then lost them. */
  hasRun = false;
  readonly #system: System;
  readonly #host: ClientHost;
  readonly #settings: StoreSettings;
  readonly #own: ProcessSettings;
  readonly #directory: StoreDirectory | undefined;
  /** For each member that is not in the cluster's view, when this process noticed it. */
  readonly #absentSince = new Map<string, number>();
  #raft: ControlHandle | undefined;
  #mayLackVote = false;

  constructor(system: System, settings: StoreSettings, own: ProcessSettings, directory: StoreDirectory | undefined) {
    this.#system = system;
    this.#host = clientHost(system);
    this.#settings = settings;
    this.#own = own;
    this.#directory = directory;
  }

  /**
   * Starts this process's voter, if it has one, and returns the store's ring. A process whose member remembers a ring
   * needs no quorum, and gets undefined.
   */
  async start(): Promise<Ring | undefined> {
    const { firstRing } = this.#settings;
    const { self } = this.#own;
    const directory = this.#directory;
    const voters: string[] = firstRing.members.map(({ id }) => id).slice(0, VOTERS_MAX);
    const hasMember = directory?.isNew === false && (await directory.hasMember(self));
    this.hasRun = directory?.isNew === false || !voters.includes(self);
    this.#mayLackVote = directory?.isNew === false && voters.includes(self);
    try {
      this.#raft = await this.#open(voters, !hasMember);
    } catch (error) {
      const isLost =
        isTroupeError(error, 'TROUPE_CORE_STORAGE_LOST') || isTroupeError(error, 'TROUPE_RAFT_STORE_MISSING');
      if (!isLost || voters.length === 1) throw error;
      this.hasRun = true;
      // If this start is killed, the next one must also know that the store has run.
      await directory?.created();
      this.#raft = await this.#open(
        voters.filter((id) => id !== self),
        false,
      );
      await this.#replaceVoter(this.#raft);
    }
    if (hasMember) return undefined;
    const ring = ringOf(await this.#raft.propose({ kind: 'create', ring: firstRing }, STARTING));
    this.hasRun &&= findMember(activeMembers(ring), self) !== undefined;
    return ring;
  }

  /** Reads the committed ring. */
  async ring(options: RequestOptions = {}): Promise<Ring> {
    return ringOf(await (this.#raft as ControlHandle).read({ kind: 'ring' }, options));
  }

  submit(command: RingCommand): Promise<Ring> {
    return commit(this.#raft, command);
  }

  /** @param isServing whether this process's member is running and has not left on purpose */
  async reconcile(isServing: () => boolean): Promise<Reconciled> {
    const { self } = this.#own;
    const { name: store, firstRing } = this.#settings;
    let ring = await this.ring();
    if (isServing() && findMember(activeMembers(ring), self) === undefined) {
      const { weight, zone } = findMember(firstRing.members, self) ?? {};
      ring = await this.submit({ kind: 'join', store, member: { id: self, weight: weight ?? 1, zone: zone ?? null } });
    }
    const overdue = this.#overdue(ring);
    if (overdue !== undefined)
      ring = await this.submit({ kind: 'remove', id: overdue }).catch((error: unknown) =>
        // Another process was faster.
        isTroupeError(error, 'TROUPE_DHT_NOT_MEMBER') ? ring : Promise.reject(error),
      );
    if (this.#mayLackVote) await this.#regainVote(this.#raft as ControlHandle);
    return { ring, isHealthy: this.#absentSince.size === 0 && ring.next === null };
  }

  async close(): Promise<void> {
    await this.#raft?.close();
  }

  #open(processes: readonly string[], create: boolean): Promise<ControlHandle> {
    return start(this.#system, {
      machine: DhtControl,
      name: controlName(this.#settings.name),
      processes,
      node: this.#own.node,
      storage: this.#directory?.raftStorage(create) ?? 'memory',
    });
  }

  /** This process has lost its log, so it leaves the Raft group and joins it again. */
  async #replaceVoter(raft: ControlHandle): Promise<void> {
    const { self, node } = this.#own;
    await raft.remove(self, STARTING).catch((error: unknown) => {
      // An earlier start has removed it already.
      if (!isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE')) throw error;
    });
    await raft.join(self, { node, ...STARTING });
  }

  /** Finishes a replacement of this process's voter that a crash has interrupted. */
  async #regainVote(raft: ControlHandle): Promise<void> {
    const node = this.#own.self as NodeId;
    const [newest] = newestFirst(await raft.status());
    if (newest === undefined) return;
    const { configuration } = newest;
    if (!membersOf(configuration).includes(node))
      await raft.changeMembership({ kind: 'simple', change: { kind: 'add-learner', node } });
    if (!configuration.voters.includes(node))
      await raft.changeMembership({ kind: 'simple', change: { kind: 'add-voter', node } });
    this.#mayLackVote = false;
  }

  /**
   * Returns a member that has been out of the view for too long. Its data is discarded, so it is removed only if every
   * acknowledged write has a replica elsewhere, and enough members remain to hold `n` replicas.
   */
  #overdue(ring: Ring): string | undefined {
    const { view } = this.#system.cluster as Cluster;
    const now = this.#host.now();
    const active: string[] = activeMembers(ring).map(({ id }) => id);
    const absent = view.number === 0 ? [] : active.filter((id) => !view.members.some(({ process }) => process === id));
    for (const id of this.#absentSince.keys()) if (!absent.includes(id)) this.#absentSince.delete(id);
    for (const id of absent) this.#absentSince.set(id, this.#absentSince.get(id) ?? now);
    const atRisk = new Set([...absent, ...ring.lost]).size;
    if (atRisk >= this.#settings.core.w || active.length - absent.length < ring.layout.n) return undefined;
    return absent.find((id) => now - (this.#absentSince.get(id) as number) >= this.#own.removeAfter);
  }
}
