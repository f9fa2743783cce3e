/**
 * Decides, on the main node, which shards this process owns and which node serves each. It also gives the nodes access
 * to the store.
 *
 * A shard gets a new epoch from the store whenever it changes owner, and the store rejects saves with older epochs.
 * Safety rests on that alone. The decisions here affect only availability and balance.
 */

import type { Context } from '@troupe/actors';
import type { BareKernel, Channel, KernelListener, Timer } from '@troupe/actors/host';
import { EntityHost, type HostSettings, type PeerProtocol, type PeerStatus } from './actors.ts';
import type { Peers } from './peers.ts';
import { type Member, processOf, winnerOf } from './placement.ts';
import type { CoordinatorMessage, HostMessage, HostRef, HostShards, Lease, RouteTable } from './protocol.ts';
import { ReminderClock } from './reminder-clock.ts';
import { stopped } from './router.ts';
import { type EntityChange, type EntityStore, SHARDS } from './store/entity-store.ts';
import { within } from './waiting.ts';

/** The most shards that move concurrently to balance the load. */
const MOVES_MAX = 8;
/** The delay after a failed round, and between rounds in a cluster, in milliseconds. */
const RETRY = 200;
const ROUND_PERIOD = 1_000;
/** The time that a node or peer gets to answer, beyond its handoff. */
const GRACE = 1_000;
const ALL_SHARDS = Array.from({ length: SHARDS }, (_, shard) => shard);

type Host = HostRef & { readonly ask: { ready(none: undefined, options: { timeout: number }): Promise<number> } };

export class Coordinator implements PeerProtocol, KernelListener {
  private readonly kernel: BareKernel;
  private readonly store: EntityStore;
  private readonly settings: HostSettings;
  private readonly peers: Peers | undefined;
  private readonly nodes: Channel<HostMessage>;
  private readonly reminders: ReminderClock;
  private readonly parent = Promise.withResolvers<Context>();
  private readonly hosts = new Map<number, Host>();
  /** The nodes that are being removed. */
  private readonly draining = new Set<number>();
  private readonly owned = new Map<number, { readonly node: number; readonly epoch: number }>();
  /** The rounds and releases run one at a time. */
  private last: Promise<unknown> = Promise.resolve();
  private isRoundQueued = false;
  private timer: Timer | undefined = undefined;
  private failure: unknown = undefined;
  private phase: 'starting' | 'running' | 'leaving' | 'stopped' = 'starting';
  private leaving: Promise<void> | undefined = undefined;

  constructor(kernel: BareKernel, store: EntityStore, settings: HostSettings, peers: Peers | undefined) {
    this.kernel = kernel;
    this.store = store;
    this.settings = settings;
    this.peers = peers;
    this.nodes = kernel.control.channel();
    this.reminders = new ReminderClock(kernel, store, () => [...this.owned.keys()]);
    const isMethod = (method: unknown): boolean => method === 'load' || method === 'save' || method === 'epochs';
    kernel.control.register<CoordinatorMessage>({
      'entity-routes': { fields: [], handle: () => this.routes() },
      'entity-store': {
        fields: [
          ['method', isMethod],
          ['argument', Array.isArray],
        ],
        handle: (_from, { method, argument }) =>
          method === 'save' ? this.save(argument as never) : store[method](argument as never),
      },
      'entity-lost': { fields: [['leases', Array.isArray]], handle: (_from, { leases }) => this.onLost(leases) },
    });
    kernel.events.listen(this);
  }

  adopt(ctx: Context): void {
    this.parent.resolve(ctx);
  }

  /** Starts a host on every node and takes this process's first shards. @throws the errors of loading and of the store */
  async start(): Promise<void> {
    await Promise.all([0, ...this.kernel.nodes.othersUp()].map((node) => this.addHost(node)));
    await this.peers?.start(() => this.queueRound());
    this.phase = 'running';
    await this.inTurn(() => this.round());
    if (this.failure !== undefined) throw this.failure;
  }

  /** Called when the hosts have stopped. */
  async stop(): Promise<void> {
    this.onStopping();
    await this.store.close();
  }

  onStopping(): void {
    this.phase = 'stopped';
    this.kernel.timers.cancel(this.timer);
    this.reminders.stop();
    this.peers?.close();
  }

  /** Returns the number of active entities and of shards on each node. */
  async load(): Promise<ReadonlyMap<string, { readonly active: number; readonly shards: number }>> {
    const loads = [...this.hosts].map(async ([node, host]) => {
      const active = await host.ask.ready(undefined, { timeout: this.kernel.options.askTimeout });
      return [this.kernel.nodeName(node), { active, shards: this.shardsOn(node).length }] as const;
    });
    return new Map(await Promise.all(loads));
  }

  onNodeUp(node: number): void {
    if (this.kernel.nodes.isRemote(node) || this.phase === 'stopped') return;
    this.addHost(node).then(
      () => this.queueRound(),
      (err: unknown) =>
        this.kernel.host.log.error({ node: this.kernel.nodeName(node), err }, 'a node cannot host entities'),
    );
  }

  onNodeDown(node: number, isFinal: boolean): void {
    if (isFinal) this.draining.delete(node);
    if (!this.hosts.delete(node)) return;
    for (const shard of this.shardsOn(node)) this.owned.delete(shard);
    this.queueRound();
  }

  beforeStop(node: number, timeout: number): Promise<void> {
    if (this.phase === 'stopped') return Promise.resolve();
    return within(this.kernel, timeout, node === 0 ? (this.leaving ??= this.leave()) : this.vacate(node));
  }

  status(): PeerStatus {
    return { ...this.member, hosts: this.served() };
  }

  async release({ to, shards }: Parameters<PeerProtocol['release']>[0]): Promise<readonly number[]> {
    await this.peers?.refresh();
    const { process } = this.member;
    const theirs = shards.filter((shard) => this.owned.has(shard) && processOf(shard, process, this.members) === to);
    await this.releaseHere(theirs);
    return theirs;
  }

  async changed(): Promise<void> {
    await this.peers?.refreshAgain();
    this.queueRound();
    await this.toAllNodes({ op: 'entity-reroute' });
  }

  private get member(): Member {
    const { process = '', version = '' } = this.peers ?? {};
    return { process, version, isLeaving: this.phase === 'leaving' || this.phase === 'stopped' };
  }

  private get members(): readonly Member[] {
    return [this.member, ...(this.peers?.all.map(({ status }) => status) ?? [])];
  }

  private async addHost(node: number): Promise<void> {
    const { nodes } = this.kernel;
    const life = nodes.life(node);
    const options = { node: nodes.nameOf(node), restart: 'temporary' } as const;
    try {
      const host = (await (await this.parent.promise).spawn(EntityHost, this.settings, options)) as unknown as Host;
      await host.ask.ready(undefined, { timeout: Number.POSITIVE_INFINITY });
      if (life === nodes.life(node)) this.hosts.set(node, host);
    } catch (error) {
      // If the node exited, it gets another host when it is up again.
      if (life === nodes.life(node)) throw error;
    }
  }

  private routes(): RouteTable {
    // Answer from what is known, so that an unresponsive peer delays no caller. The caller asks again if necessary.
    void this.peers?.refresh();
    const hosts = [...this.served(), ...(this.peers?.all.flatMap(({ status }) => status.hosts) ?? [])];
    return { hosts, failure: this.phase === 'stopped' ? stopped() : this.failure };
  }

  private served(): HostShards[] {
    const leaseOf = (shard: number): Lease => [shard, this.owned.get(shard)?.epoch as number];
    return [...this.hosts].map(([node, host]) => ({ host, leases: this.shardsOn(node).map(leaseOf) }));
  }

  private shardsOn(node: number): number[] {
    return [...this.owned].flatMap(([shard, owner]) => (owner.node === node ? [shard] : []));
  }

  private async save(changes: readonly EntityChange[]): Promise<readonly number[]> {
    const fenced = await this.store.save(changes);
    for (const { dueAt } of changes) if (dueAt !== undefined) this.reminders.expect(dueAt);
    return fenced;
  }

  private onLost(leases: readonly Lease[]): void {
    for (const [shard, epoch] of leases) if (this.owned.get(shard)?.epoch === epoch) this.owned.delete(shard);
    this.queueRound();
  }

  private inTurn(step: () => Promise<void>): Promise<void> {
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
    let delay = this.peers === undefined ? undefined : ROUND_PERIOD;
    try {
      await this.peers?.refresh();
      const wanted = await this.wanted();
      await this.take(wanted.filter(({ owner }) => owner === undefined).map(({ shard }) => shard));
      this.failure = undefined;
      const misplaced = [...this.owned].filter(([shard, { node }]) => node !== this.nodeOf(shard));
      const moved = misplaced.slice(0, MOVES_MAX).map(([shard]) => shard);
      await this.releaseHere(moved);
      if (moved.length === 0) moved.push(...(await this.requestFromPeer(wanted)));
      await this.take(moved);
      if (moved.length > 0) this.queueRound();
    } catch (err) {
      if (this.failure === undefined) host.log.error({ err }, 'entities cannot claim their shards');
      this.failure = err;
      delay = RETRY;
    }
    if (delay !== undefined && this.phase === 'running') this.timer = timers.after(delay, () => this.queueRound());
  }

  /** Returns the shards that this process should own but does not, each with its current owner. */
  private async wanted(): Promise<{ readonly shard: number; readonly owner: string | undefined }[]> {
    const owners = new Map<number, { readonly process: string; readonly epoch: number }>();
    for (const { status } of this.peers?.all ?? [])
      for (const [shard, epoch] of status.hosts.flatMap(({ leases }) => leases))
        if (epoch > (owners.get(shard)?.epoch ?? 0)) owners.set(shard, { process: status.process, epoch });
    // A peer with a higher epoch has replaced this process.
    await this.releaseHere(
      [...this.owned].flatMap(([shard, { epoch }]) => ((owners.get(shard)?.epoch ?? 0) > epoch ? [shard] : [])),
    );
    const { members, member } = this;
    return ALL_SHARDS.filter((shard) => !this.owned.has(shard))
      .map((shard) => ({ shard, owner: owners.get(shard)?.process }))
      .filter(({ shard, owner }) => processOf(shard, owner, members) === member.process);
  }

  /** Asks one peer after another for a few shards, and returns the first that are released. */
  private async requestFromPeer(wanted: Awaited<ReturnType<Coordinator['wanted']>>): Promise<readonly number[]> {
    const timeout = 2 * this.settings.handoffTimeout + 2 * GRACE;
    for (const { ref, status } of this.peers?.all ?? []) {
      const shards = wanted
        .flatMap(({ shard, owner }) => (owner === status.process ? [shard] : []))
        .slice(0, MOVES_MAX);
      if (shards.length === 0) continue;
      const released = await ref.ask
        .release({ to: this.member.process, shards }, { timeout })
        .catch((): readonly number[] => []);
      if (released.length > 0) return shards.filter((shard) => released.includes(shard));
    }
    return [];
  }

  /** Entities run on the worker nodes, or on the main node while there is none. */
  private nodeOf(shard: number): number {
    const { nodes } = this.kernel;
    const workers = [...this.hosts.keys()].filter((node) => node !== 0 && !this.draining.has(node));
    const winner = winnerOf(
      shard,
      workers.map((node) => nodes.nameOf(node)),
    );
    return winner === undefined ? 0 : nodes.indexOf(winner);
  }

  private async take(shards: readonly number[]): Promise<void> {
    if (shards.length === 0 || this.phase !== 'running') return;
    const epochs = await this.store.claim(shards);
    const leases = shards.map((shard, index): Lease => [shard, epochs[index] as number]);
    const assignments = [...Map.groupBy(leases, ([shard]) => this.nodeOf(shard))].map(async ([node, own]) => {
      const host = this.hosts.get(node);
      const isAssigned = await this.nodes.call(node, { op: 'entity-assign', leases: own }).then(
        () => true,
        () => false,
      );
      if (!isAssigned || this.hosts.get(node) !== host) return this.queueRound();
      for (const [shard, epoch] of own) this.owned.set(shard, { node, epoch });
    });
    await Promise.all(assignments);
    this.reminders.expect(0);
  }

  /** Resolves when the nodes have stopped serving these shards. A node that is hung is waited for until it is ended. */
  private async releaseHere(shards: readonly number[]): Promise<void> {
    const { handoffTimeout: timeout } = this.settings;
    const owners = shards.flatMap((shard) => (this.owned.has(shard) ? [{ shard, owner: this.owned.get(shard) }] : []));
    const releases = [...Map.groupBy(owners, ({ owner }) => owner?.node as number)].map(async ([node, own]) => {
      await this.nodes
        .call(node, { op: 'entity-release', shards: own.map(({ shard }) => shard), timeout })
        .catch(() => {});
      for (const { shard, owner } of own) if (this.owned.get(shard) === owner) this.owned.delete(shard);
    });
    await Promise.all(releases);
  }

  private async toAllNodes(message: HostMessage): Promise<void> {
    await Promise.allSettled([...this.hosts.keys()].map((node) => this.nodes.call(node, message)));
  }

  private async notifyPeers(): Promise<void> {
    await Promise.allSettled(
      this.peers?.all.map(({ ref }) => ref.ask.changed(undefined, { timeout: 3 * GRACE })) ?? [],
    );
  }

  /** Moves all shards off a node that is being removed, and waits until no caller sends to it any more. */
  private async vacate(node: number): Promise<void> {
    this.draining.add(node);
    do await this.inTurn(() => this.round());
    while (this.phase === 'running' && this.failure === undefined && this.shardsOn(node).length > 0);
    await Promise.all([this.toAllNodes({ op: 'entity-reroute' }), this.notifyPeers()]);
  }

  /** Hands all shards to the other processes. If there are none, the entities keep running until their hosts stop. */
  private async leave(): Promise<void> {
    this.reminders.stop();
    await this.toAllNodes({ op: 'entity-end-streams' });
    if (this.members.slice(1).every(({ isLeaving }) => isLeaving)) return;
    this.phase = 'leaving';
    await this.last;
    // Release in groups, so that one slow entity does not keep all shards from their new owners.
    const groups = Map.groupBy(this.owned.keys(), (shard) => shard % MOVES_MAX);
    await Promise.all([...groups.values()].map((shards) => this.releaseHere(shards).then(() => this.notifyPeers())));
    await this.notifyPeers();
  }
}
