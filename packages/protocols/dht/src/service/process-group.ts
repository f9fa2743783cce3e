/**
 * The Raft group of a store across processes. Some of its processes are voters, and the others are
 * clients. Each process keeps its own member in the ring, and removes members that have left `system.cluster`.
 */
import type { Cluster } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { findMembers, type RequestOptions } from '@troupe/service-kit';
import { askPresences, restoreOf } from '@troupe/service-kit/internal';
import { activeIds } from '../core/ring/ring.ts';
import { activeMembers, findMember, type Ring } from '../index.ts';
import { type ControlHandle, controlName } from './actors.ts';
import { type Reconciled, ringOf, StoreGroup, VOTERS_MAX } from './control-group.ts';
import type { StoreContext } from './controller.ts';
import { dhtError } from './errors.ts';
import type { ProcessSettings } from './options.ts';
import { ProcessVoters } from './process-voters.ts';
import { Recovery } from './recovery.ts';

/** A start waits this long for a majority of the voters, which may be restarting too. */
const STARTING = { timeout: 60_000 } as const;

/** Asks a member whether it has its data. */
type HasData = (id: string) => Promise<boolean>;

export class ProcessGroup extends StoreGroup {
  /** Whether the store has run before this start. A member without records has then lost them. */
  hasRun = false;
  /** Undefined until the group has started. */
  voters: ProcessVoters | undefined;
  readonly #own: ProcessSettings;
  /** For each member that is not in the cluster's view, when this process noticed it. */
  readonly #absentSince = new Map<string, number>();
  /** Whether the ring has listed this process's member before. */
  #wasMember = false;

  constructor(store: StoreContext, own: ProcessSettings) {
    super(store);
    this.#own = own;
  }

  get vacancies(): number {
    return this.voters?.vacancies ?? 0;
  }

  /**
   * Starts this process's voter, if it has one, and returns the store's ring. A process whose member remembers a ring
   * needs no quorum, and gets undefined.
   *
   * @param onVotersChanged called when the group has a new configuration
   */
  async start(onVotersChanged: () => void): Promise<Ring | undefined> {
    const { host, settings, files: directory } = this.store;
    const { name, firstRing, acceptDataLoss } = settings;
    const { self } = this.#own;
    const voters: string[] = firstRing.members.map(({ id }) => id).slice(0, VOTERS_MAX);
    const hasMember = directory?.isNew === false && (await directory.hasMember(self));
    this.hasRun = directory?.isNew === false;
    this.#wasMember = directory?.isNew === false || findMember(firstRing.members, self) !== undefined;
    if (directory !== undefined) await new Recovery(host, name, directory).inCluster(this.#own, firstRing);
    try {
      this.raft = await this.#open(voters, directory?.isNew !== false || (acceptDataLoss && !hasMember));
    } catch (error) {
      if (!lacksStore(error)) throw error;
      await this.#mustShareRestore();
      // The founders may all have left.
      const running = await findMembers(host, { protocol: 'raft', group: controlName(name) });
      const others = [...new Set([...voters, ...running.keys()])].filter((id) => id !== self);
      if (others.length === 0) throw error;
      this.hasRun = true;
      // If this start is killed, the next one must also know that the store has run.
      await directory?.created();
      this.raft = await this.#open(others, false);
    }
    this.voters = new ProcessVoters(this.store, this.raft);
    this.raft.watch(({ indication }) => indication.kind === 'configuration-changed' && onVotersChanged());
    if (hasMember) return undefined;
    const id = directory?.id ?? `${host.wall()} ${host.randomId()}`;
    const create = { kind: 'create', ring: firstRing, start: { member: self, id } } as const;
    const result = await this.raft.propose(create, STARTING).catch(explainNoMajority);
    const ring = ringOf(result);
    // A voter's own log shows whether it has run. The group remembers that for the other founders.
    this.hasRun ||= !voters.includes(self) && !('isFirstStart' in result);
    this.hasRun &&= findMember(activeMembers(ring), self) !== undefined;
    return ring;
  }

  /** Reads the committed ring. */
  async ring(options: RequestOptions = {}): Promise<Ring> {
    return ringOf(await (this.raft as ControlHandle).read({ kind: 'ring' }, options));
  }

  /**
   * @param isServing whether this process's member is running and has not left on purpose
   * @param onRing receives the committed ring before the voters change, which can take long or fail
   */
  async reconcile(isServing: () => boolean, hasData: HasData, onRing: (ring: Ring) => void): Promise<Reconciled> {
    const { self } = this.#own;
    const { name: store, firstRing } = this.store.settings;
    let ring = await this.ring();
    // This retires a member whose leave has just finished, which must not be mistaken for a removed one.
    onRing(ring);
    if (isServing() && findMember(activeMembers(ring), self) === undefined) {
      if (this.#wasMember)
        this.store.host.log.warn(
          { store, member: self },
          'this process is not in the ring, as after a removal: it joins again without its former keys',
        );
      const { weight, zone } = findMember(firstRing.members, self) ?? {};
      ring = await this.submit({ kind: 'join', store, member: { id: self, weight: weight ?? 1, zone: zone ?? null } });
    }
    this.#wasMember = true;
    const overdue = await this.#overdue(ring, hasData);
    if (overdue !== undefined)
      ring = await this.submit({ kind: 'remove', id: overdue }).catch((error: unknown) =>
        // Another process was faster.
        isTroupeError(error, 'TROUPE_DHT_NOT_MEMBER') ? ring : Promise.reject(error),
      );
    onRing(ring);
    const hasVoters = await (this.voters as ProcessVoters).reconcile(ring);
    return { ring, isHealthy: hasVoters && this.#absentSince.size === 0 && ring.next === null };
  }

  /** A process that is restoring may be refilled only by a store that was restored from the same backup. */
  async #mustShareRestore(): Promise<void> {
    const { name } = this.store.settings;
    const id = this.store.files?.restoreId;
    if (id === undefined) return;
    const others = (await askPresences(this.store.host)).filter(
      ({ protocol, group, self }) =>
        self !== this.#own.self && group === (protocol === 'dht' ? name : controlName(name)),
    );
    if (others.some(({ phase, origin }) => phase === 'running' && restoreOf(origin) === id)) return;
    const message = `Cannot restore '${name}': it already runs in other processes, which have not restored this backup. Stop them and start again, or use an empty directory without storage.restore to join them.`;
    throw dhtError('TROUPE_RESTORE_MISMATCH', message, { group: name });
  }

  #open(processes: readonly string[], create: boolean): Promise<ControlHandle> {
    return this.open(controlName(this.store.settings.name), { processes, node: this.#own.node }, create);
  }

  /**
   * Returns a member that has been out of the view for too long. Its data is discarded, so it is removed only if every
   * acknowledged write has a replica elsewhere, and enough members remain to hold `n` replicas.
   */
  async #overdue(ring: Ring, hasData: HasData): Promise<string | undefined> {
    const { view } = this.store.system.cluster as Cluster;
    const now = this.store.host.now();
    const active: string[] = activeIds(ring);
    const absent = view.number === 0 ? [] : active.filter((id) => !view.members.some(({ process }) => process === id));
    for (const id of this.#absentSince.keys()) if (!absent.includes(id)) this.#absentSince.delete(id);
    for (const id of absent) this.#absentSince.set(id, this.#absentSince.get(id) ?? now);
    const overdue = absent.find((id) => now - (this.#absentSince.get(id) as number) >= this.#own.removeAfter);
    const present = active.filter((id) => !absent.includes(id));
    if (overdue === undefined || present.length < ring.layout.n) return undefined;
    // A process is back in the view before its member has started, and that member may have lost its data.
    const answers = await Promise.all(present.map(hasData));
    const atRisk = new Set([...absent, ...ring.lost, ...present.filter((_, at) => !answers[at])]);
    return atRisk.size < this.store.settings.core.w ? overdue : undefined;
  }
}

/** Whether this process's voter has no store, or only what an interrupted join has left of one. */
const lacksStore = (error: unknown): boolean =>
  isTroupeError(error, 'TROUPE_CORE_STORAGE_LOST') ||
  isTroupeError(error, 'TROUPE_RAFT_STORE_MISSING') ||
  (isTroupeError(error, 'TROUPE_RAFT_STORE_DAMAGED') && error.data['isIncomplete'] === true);

function explainNoMajority(error: unknown): never {
  if (isTroupeError(error, 'TROUPE_RAFT_NO_LEADER'))
    error.message += " If half of the store's voters have lost their files, see the option recoverFrom of dht.start.";
  throw error;
}
