/**
 * Decides, on the main node, which shards this process owns, and moves them between nodes and processes.
 *
 * A shard gets a new epoch from the store whenever it changes owner, and the store rejects saves with older epochs.
 * Safety rests on that alone. The decisions here affect only availability and balance.
 */

import { type Context, isRef } from '@troupe/actors';
import type { BareKernel, KernelListener, Timer } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import { stopped } from '../errors.ts';
import { DEFAULT_NAMES, type Namespace, namespaceOf } from '../namespaces.ts';
import { ALL_SHARDS, type Member, processOf } from '../routing/placement.ts';
import type {
  Description,
  HostRef,
  HostSettings,
  Lease,
  NodeLoad,
  RouteTable,
  StuckHandler,
} from '../routing/protocol.ts';
import { RULES } from '../rules.ts';
import type { EntityChange, OpenEntityStore } from '../store/entity-store.ts';
import { within } from '../waiting.ts';
import type { PeerProtocol, PeerRef, PeerStatus } from './actors.ts';
import { Claims } from './claims.ts';
import { Contention } from './contention.ts';
import type { Coordinating } from './coordinator-link.ts';
import { LocalShards } from './local-shards.ts';
import type { Peers } from './peers.ts';
import { ReminderClock } from './reminder-clock.ts';

/** The most shards that move concurrently to balance the load. */
const MOVES_MAX = threshold('entity.coordinator.movesMax', 8, [2, 4]);
/** The delay after a failed round, and between rounds in a cluster, in milliseconds. */
const RETRY = 200;
const ROUND_PERIOD = 1_000;
/** The delay between checks for another system on a shared store, outside a cluster. */
const POLL_PERIOD = 10_000;
/** The time that a node or peer gets to answer, beyond its handoff. */
const GRACE = 1_000;
/** How long `start` waits for the quorum of a replicated store, and `close` for other processes to take the shards. */
const QUORUM_WAIT = 2_000;
const LEAVE_WAIT = 10_000;

/** A shard that this process should own, with the process that owns it now. */
interface Wanted {
  readonly shard: number;
  readonly owner: string | undefined;
}

export class Coordinator implements Coordinating, KernelListener {
  readonly store: OpenEntityStore;
  readonly local: LocalShards;
  readonly contention: Contention;
  /** Whether this process only routes calls to the shards of others. */
  readonly isClient: boolean;
  private readonly kernel: BareKernel;
  private readonly settings: HostSettings;
  private readonly peers: Peers | undefined;
  private readonly claims: Claims;
  private readonly reminders: ReminderClock;
  private readonly parent = Promise.withResolvers<Context>();
  /** Rounds run one at a time. */
  private last: Promise<unknown> = Promise.resolve();
  private handedOver: (PeerStatus['handedOver'][number] & { readonly until: number })[] = [];
  /** The shards that calls are waiting for, while this system claims on demand. */
  private readonly needed = new Set<number>();
  private isRoundQueued = false;
  private hasReportedNoHost = false;
  private timer: Timer | undefined = undefined;
  private failure: unknown = undefined;
  private phase: 'starting' | 'running' | 'leaving' | 'stopped' = 'starting';
  private leaving: Promise<void> | undefined = undefined;
  private closingStore: Promise<void> | undefined = undefined;
  /** Whether the store needs other processes, and has not answered yet. */
  private awaitsQuorum = false;
  private readonly pollsEpochs: boolean;
  /** Whether the next round checks for shards that another system has claimed. */
  private checksEpochs = false;

  constructor(
    kernel: BareKernel,
    store: OpenEntityStore,
    settings: HostSettings,
    peers: Peers | undefined,
    pollsEpochs: boolean,
  ) {
    this.pollsEpochs = pollsEpochs;
    this.kernel = kernel;
    this.store = store;
    this.settings = settings;
    this.peers = peers;
    this.isClient = peers?.cluster.role === 'client';
    this.contention = new Contention(kernel, store.presence, peers?.cluster.name, () => this.queueRound());
    this.claims = new Claims(kernel, store, peers);
    const isReachable = (node: number): boolean => peers?.isReachable(node) ?? true;
    this.local = new LocalShards(kernel, settings, isReachable, () => this.queueRound());
    this.reminders = new ReminderClock(kernel, store, () => [...this.local.owned.keys()]);
  }

  adopt(ctx: Context): void {
    this.parent.resolve(ctx);
  }

  /**
   * Starts a host on every node and takes this process's first shards.
   *
   * @param needsQuorum whether the store needs other processes, which may start much later
   * @throws the errors of loading, and of a store that needs no quorum
   */
  async start(needsQuorum: boolean): Promise<void> {
    this.awaitsQuorum = needsQuorum;
    const parent = await this.parent.promise;
    this.kernel.events.listen(this);
    await Promise.all([0, ...this.kernel.nodes.othersUp()].map((node) => this.local.addHost(parent, node)));
    await this.peers?.start(parent.self as unknown as PeerRef, () => {
      this.local.replan();
      this.queueRound();
      // A call that a client sends to a host that is exiting would have an unknown outcome.
      if (this.isClient && this.phase === 'running') void this.changed();
    });
    if (!this.isClient) await this.contention.start();
    if (this.contention.claimsOnDemand) await this.contention.mustBeAlone();
    // The first claim checks that this is the right store.
    if (!needsQuorum && (this.isClient || this.contention.claimsOnDemand)) await this.store.claim([]);
    this.phase = 'running';
    const round = this.inTurn(() => this.round());
    if (needsQuorum) return await within(this.kernel, QUORUM_WAIT, round);
    await round;
    if (this.failure !== undefined) throw this.failure;
  }

  /** Called when the hosts have stopped. */
  async stop(): Promise<void> {
    this.onStopping();
    await (this.closingStore ??= this.contention.stop().then(() => this.store.close()));
  }

  /** Notifies the nodes of a shutdown. Other services may stop before this one, and make its work fail. */
  announceShutdown(): void {
    void this.local.broadcast({ op: 'entity-stopping' });
  }

  /** Hands the shards to other processes, and stops taking new ones. */
  async beforeClose(): Promise<void> {
    await this.beforeStop(0, LEAVE_WAIT);
    this.onStopping();
  }

  describe(namespace: Namespace): Description | undefined {
    if (this.closingStore !== undefined) return undefined;
    const { kind, name, definitions, acceptsAnyType } = this.settings;
    return {
      acceptsAnyType,
      ...(kind === namespace ? { name } : { name: DEFAULT_NAMES[namespace], partOf: name }),
      definitions: definitions.filter((each) => namespaceOf(each.name) === namespace),
    };
  }

  nodeLoads(timeout: number | undefined): Promise<ReadonlyMap<string, NodeLoad | Error>> {
    return this.local.load(timeout);
  }

  stuck(longerThan: number): Promise<readonly StuckHandler[]> {
    return this.local.stuck(longerThan);
  }

  onStopping(): void {
    this.phase = 'stopped';
    this.kernel.timers.cancel(this.timer);
    this.reminders.stop();
    this.peers?.close();
  }

  onNodeUp(node: number): void {
    if (this.kernel.nodes.isRemote(node) || this.phase === 'stopped') return;
    this.parent.promise
      .then((parent) => this.local.addHost(parent, node))
      .catch((err: unknown) =>
        this.kernel.host.log.error({ node: this.kernel.nodeName(node), err }, 'a node cannot host entities'),
      )
      .then(() => this.queueRound());
  }

  onNodeDown(node: number, isFinal: boolean): void {
    if (this.local.removeHost(node, isFinal)) this.queueRound();
  }

  beforeStop(node: number, timeout: number): Promise<void> {
    if (this.phase === 'stopped' || this.kernel.nodes.isGone(node)) return Promise.resolve();
    return within(this.kernel, timeout, node === 0 ? (this.leaving ??= this.leave()) : this.vacate(node));
  }

  routes(needed: readonly number[] = []): RouteTable {
    if (this.contention.claimsOnDemand)
      for (const shard of needed) if (!this.local.owned.has(shard)) this.needed.add(shard);
    if (this.needed.size > 0) this.queueRound();
    // Answer from what is known, so that an unresponsive peer delays no caller. The caller asks again if necessary.
    void this.peers?.refresh();
    const hosts = [...this.local.served(), ...(this.peers?.all.flatMap(({ status }) => status.hosts) ?? [])];
    const staying = this.members.filter(({ isLeaving }) => !isLeaving);
    if (this.phase === 'stopped' || staying.length === 0) return { hosts, failure: stopped() };
    if (this.isClient && staying.length === 1) {
      const waitReason = `No process of the cluster with the role 'host' is running ${this.settings.kind}.start.`;
      if (needed.length > 0 && !this.hasReportedNoHost) {
        this.hasReportedNoHost = true;
        this.kernel.host.log.warn({ kind: this.settings.kind }, `Calls are waiting. ${waitReason}`);
      }
      return { hosts, waitReason };
    }
    this.hasReportedNoHost = false;
    const hasNoHost = staying.every(({ cannotHost }) => cannotHost);
    return { hosts, failure: this.failure ?? (hasNoHost ? this.local.failure : undefined) };
  }

  hasHostFor(_type: string): boolean {
    return !this.isClient || this.members.slice(1).some(({ isLeaving }) => !isLeaving);
  }

  suspect(host: HostRef): boolean {
    return this.peers?.suspect(host) ?? false;
  }

  async save(changes: readonly EntityChange[]): Promise<readonly number[]> {
    const fenced = await this.store.save(changes);
    for (const { dueAt } of changes) if (dueAt !== undefined) this.reminders.expect(dueAt);
    return fenced;
  }

  onLost(leases: readonly Lease[], isFenced: boolean): void {
    if (isFenced && this.peers === undefined) {
      this.checksEpochs = true;
      this.contention.onTaken(leases.length);
    }
    if (isFenced) this.claims.onFenced(leases);
    this.local.forget(leases);
    this.queueRound();
  }

  status(client: PeerRef | undefined): PeerStatus {
    if (isRef(client)) this.peers?.onClientRequest(client);
    const now = this.kernel.timers.now();
    this.handedOver = this.handedOver.filter(({ until }) => until > now);
    const store = this.store.staging?.target.token;
    return { ...this.member, hosts: this.local.served(), handedOver: this.handedOver, ...(store && { store }) };
  }

  async release({ to, shards }: Parameters<PeerProtocol['release']>[0]): Promise<readonly number[]> {
    await this.peers?.refresh();
    const { member, members } = this;
    const theirs = shards.filter((shard) => processOf(shard, member.process, members) === to);
    const owners = new Map(theirs.map((shard) => [shard, this.local.owned.get(shard)]));
    const released = await this.local.releaseSome(theirs);
    const until = this.kernel.timers.now() + GRACE;
    for (const shard of released) this.handedOver.push({ to, lease: [shard, owners.get(shard)?.epoch ?? 0], until });
    return released;
  }

  async changed(): Promise<void> {
    await this.peers?.refreshAgain();
    this.queueRound();
    await this.local.broadcast({ op: 'entity-reroute' });
  }

  private get member(): Member {
    const { process = '', version = '' } = this.peers ?? {};
    const isLeaving = this.phase === 'leaving' || this.phase === 'stopped';
    return { process, version, isLeaving, cannotHost: this.local.cannotHost };
  }

  private get members(): readonly Member[] {
    return [this.member, ...(this.peers?.all.map(({ status }) => status) ?? [])];
  }

  private inTurn(step: () => unknown): Promise<unknown> {
    const done = this.last.then(() => this.kernel.current.as(undefined, step));
    this.last = done.catch(() => {});
    return done;
  }

  private queueRound(): void {
    if (this.isRoundQueued || this.phase !== 'running') return;
    this.isRoundQueued = true;
    void this.inTurn(() => {
      this.isRoundQueued = false;
      return this.round();
    });
  }

  /** Takes the shards that have no owner, and then moves a few towards their proper owners. Never rejects. */
  private async round(): Promise<void> {
    if (this.phase !== 'running') return;
    const { timers, host } = this.kernel;
    timers.cancel(this.timer);
    let delay = this.peers !== undefined ? ROUND_PERIOD : this.pollsEpochs ? POLL_PERIOD : undefined;
    try {
      // A claim that waited for the quorum would take the shards of the processes that have just returned.
      if (this.awaitsQuorum) await this.store.epochs([]);
      this.awaitsQuorum = false;
      await this.peers?.refresh();
      this.mustShareStore();
      if (this.checksEpochs || this.pollsEpochs) await this.dropFenced();
      const wanted = await this.wanted();
      await this.take(wanted.filter(({ owner }) => owner === undefined).map(({ shard }) => shard));
      this.failure = undefined;
      let moved = await this.local.releaseSome(this.local.misplaced().slice(0, MOVES_MAX.value));
      if (moved.length === 0) moved = await this.requestFromPeer(wanted);
      await this.take(moved);
      if (moved.length > 0) this.queueRound();
    } catch (err) {
      if (this.failure === undefined && this.phase === 'running') {
        if (this.awaitsQuorum) host.log.warn({ err }, 'entities are waiting for the other processes of their store');
        else host.log.error({ err }, 'entities cannot claim their shards');
      }
      this.failure = err;
      delay = RETRY;
    }
    if (delay !== undefined && this.phase === 'running') this.timer = timers.after(delay, () => this.queueRound());
  }

  /** With other tables, a host would serve its shards as empty, and no host would read a client's staged messages. */
  private mustShareStore(): void {
    const own = this.store.staging?.target.token;
    if (own === undefined || this.local.owned.size > 0) return;
    const others = this.peers?.all.map(({ status }) => status).filter(({ store }) => store !== undefined) ?? [];
    if (others[0] === undefined || others.some(({ store }) => store === own)) return;
    const [{ kind, name }, { process }] = [this.settings, others[0]];
    const message = `The ${kind} service '${name}' uses other PostgreSQL tables than in the process '${process}'. Give all processes of a cluster the same database, search_path and table, or give the clusters different names.`;
    throw createError('TROUPE_STORAGE_OWNER', message, { kind, name, process });
  }

  /** Stops serving the shards that another system has claimed, so that they are claimed and loaded again. */
  private async dropFenced(): Promise<void> {
    const leases = [...this.local.owned.keys()].map(this.local.leaseOf);
    this.checksEpochs = false;
    const epochs = await this.store.epochs(leases.map(([shard]) => shard));
    const fenced = leases.filter(([, epoch], index) => epoch !== epochs[index]);
    if (fenced.length > 0) this.contention.onTaken(fenced.length);
    await this.local.revoke(fenced);
  }

  /** Returns the shards that this process should own but does not. */
  private async wanted(): Promise<Wanted[]> {
    const { local, peers } = this;
    const missing = (): number[] => ALL_SHARDS.filter((shard) => !local.owned.has(shard));
    if (this.isClient) return [];
    if (peers === undefined) {
      const shards = missing().filter((shard) => this.needed.has(shard) || !this.contention.claimsOnDemand);
      this.needed.clear();
      return shards.map((shard) => ({ shard, owner: undefined }));
    }
    const owners = peers.owners();
    // A peer with a higher epoch has replaced this process.
    const isReplaced = (shard: number): boolean =>
      (owners.get(shard)?.epoch ?? 0) > (local.owned.get(shard)?.epoch ?? Number.POSITIVE_INFINITY);
    while ((await local.releaseSome(ALL_SHARDS.filter(isReplaced))).length > 0);
    // A peer that has not answered yet may own any shard, and a claim would make its calls fail.
    if (!peers.haveAnswered) return [];
    const { members, member } = this;
    return missing()
      .map((shard) => ({ shard, owner: owners.get(shard)?.process }))
      .filter(({ shard, owner }) => processOf(shard, owner, members) === member.process);
  }

  /** Asks one peer after another for a few shards, and returns the first that are released. */
  private async requestFromPeer(wanted: readonly Wanted[]): Promise<readonly number[]> {
    const timeout = 2 * this.settings.handoffTimeout + 2 * GRACE;
    for (const { ref, status } of this.peers?.all ?? []) {
      const shards = wanted
        .flatMap(({ shard, owner }) => (owner === status.process ? [shard] : []))
        .slice(0, MOVES_MAX.value);
      if (shards.length === 0) continue;
      const answer = ref.ask.release({ to: this.member.process, shards }, { timeout });
      const released = (await this.peers?.unlessGone(ref, answer).catch(() => undefined)) ?? [];
      if (released.length > 0) return shards.filter((shard) => released.includes(shard));
    }
    return [];
  }

  private async take(shards: readonly number[]): Promise<void> {
    if (shards.length === 0 || this.phase !== 'running' || this.local.awaitsWorker) return;
    const leases = await this.claims.claim(shards);
    if (leases.length === 0) return;
    if (!(await this.local.assign(leases, this.store.identity))) this.queueRound();
    this.reminders.expect(RULES.scanAfterClaim());
  }

  private async notifyPeers(): Promise<void> {
    await Promise.allSettled(
      this.peers?.all.map(({ ref }) => ref.ask.changed(undefined, { timeout: 3 * GRACE })) ?? [],
    );
  }

  /** Moves all shards off a node that is being removed, and waits until no caller sends to it any more. */
  private async vacate(node: number): Promise<void> {
    if (this.isClient) return;
    this.local.drain(node);
    do await this.inTurn(() => this.round());
    while (this.phase === 'running' && this.failure === undefined && this.local.on(node).length > 0);
    await Promise.all([
      this.local.broadcast({ op: 'entity-reroute' }),
      this.notifyPeers(),
      this.peers?.notifyClients(),
    ]);
  }

  /** Hands all shards to the other processes. If there are none, the entities keep running until their hosts stop. */
  private async leave(): Promise<void> {
    const { local } = this;
    this.reminders.stop();
    await Promise.all([local.broadcast({ op: 'entity-end-streams' }), this.peers?.refresh()]);
    if (this.isClient || this.members.slice(1).every(({ isLeaving }) => isLeaving)) return;
    // Finish the current round first. Otherwise a peer would claim the shards that this process is claiming.
    await this.inTurn(() => this.phase === 'running' && (this.phase = 'leaving'));
    const notified: Promise<void>[] = [];
    const nodes = new Set(local.owned.values().map(({ node }) => node));
    const releases = [...nodes].map(async (node) => {
      while ((await local.releaseSome(local.on(node))).length > 0) notified.push(this.notifyPeers());
    });
    await Promise.all(releases);
    await Promise.all([...notified, this.notifyPeers(), this.peers?.notifyClients()]);
  }
}
