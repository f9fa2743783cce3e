/**
 * One process's knowledge of the other processes that host entities, and of the clients that call it.
 *
 * A peer counts even while it is unreachable, so two processes that cannot reach each other do not take each other's
 * shards. It stops counting when it is evicted from the view, or when the broker shows that it is gone. The view cannot
 * change without JetStream, so an unresponsive peer is also given up if at least half of the processes are in contact.
 */

import type { AnyRef, Cluster, System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { clientHost } from '@troupe/service-kit';
import { DEFAULT_NAMES, type ServiceKind } from '../namespaces.ts';
import type { Lease } from '../routing/protocol.ts';
import type { PeerProtocol, PeerRef, PeerStatus } from './actors.ts';
import { PeersActivity } from './peers-activity.ts';

/** Returns the receptionist's key for the coordinators of a namespace. */
export const peerKey = (namespace: ServiceKind): string => `troupe/${DEFAULT_NAMES[namespace]}`;
const STATUS_TIMEOUT = 1_000;

interface Peer {
  readonly ref: PeerRef;
  /** Its incarnation in the view, or undefined if the view did not have it when it last answered. */
  readonly incarnation: string | undefined;
  readonly status: PeerStatus;
  /** Whether it has answered the last request for its status. */
  isInContact: boolean;
  /** Whether it was given up without an eviction. It may be running on the other side of a partition. */
  isGivenUp: boolean;
}

export class Peers {
  /** The highest epoch of each shard that any peer has reported, including peers that no longer count. */
  readonly epochs = new Map<number, number>();
  private readonly system: System;
  readonly cluster: Cluster;
  private readonly key: string;
  private offered: readonly PeerRef[] = [];
  private readonly known = new Map<string, Peer>();
  /** The clients that have asked for this process's status since a notification to them failed. */
  private readonly clients = new Set<PeerRef>();
  private readonly activity: PeersActivity;
  /** This process's coordinator, if the process is a client. */
  private ownClient: PeerRef | undefined = undefined;
  private readonly asking = new Map<PeerRef, Promise<void>>();
  /** The functions that end the waits for a peer, with that peer. */
  private readonly waits = new Map<() => void, PeerRef>();
  private readonly subscriptions: (() => void)[] = [];

  constructor(system: System, cluster: Cluster, namespace: ServiceKind) {
    this.key = peerKey(namespace);
    this.system = system;
    this.cluster = cluster;
    this.activity = new PeersActivity(system.kernel.timers);
  }

  get process(): string {
    return this.cluster.process;
  }

  get version(): string {
    return this.memberOf(this.process)?.version ?? '';
  }

  get all(): readonly Peer[] {
    return [...this.known.values()].filter((peer) => !peer.isGivenUp && !this.hasEnded(peer));
  }

  /** Whether every process that the receptionist lists has reported its status. */
  get haveAnswered(): boolean {
    return this.listed.every((ref) => this.known.get(this.cluster.processOf(ref))?.ref === ref);
  }

  /** Whether every peer that counts has answered the last request. If not, this process may be cut off. */
  get areInContact(): boolean {
    return this.all.every(({ isInContact }) => isInContact);
  }

  /** Whether a peer has ended since the last refresh, without handing over its shards. */
  get hasCrashed(): boolean {
    return this.known.values().some((peer) => !peer.status.isLeaving && this.hasEnded(peer));
  }

  /** Whether a peer has been given up that the view has not evicted. */
  get hasGivenUp(): boolean {
    return this.known.values().some((peer) => peer.isGivenUp && !this.hasEnded(peer));
  }

  /**
   * Returns the peer with the highest epoch for each shard that a peer serves. A shard that is moving to a peer counts as
   * that peer's, because a second claim would make the peer's first calls fail.
   *
   * @param ownMoves The shards that this process has handed over.
   */
  owners(
    ownMoves: PeerStatus['handedOver'] = [],
  ): ReadonlyMap<number, { readonly process: string; readonly epoch: number }> {
    const owners = new Map<number, { readonly process: string; readonly epoch: number }>();
    const note = (process: string, [shard, epoch]: Lease): void => {
      if (epoch > (owners.get(shard)?.epoch ?? 0)) owners.set(shard, { process, epoch });
    };
    const statuses = this.all.map(({ status }) => status);
    for (const { process, hosts } of statuses)
      for (const lease of hosts.flatMap(({ leases }) => leases)) note(process, lease);
    const staying = statuses.flatMap(({ process, isLeaving }) => (isLeaving ? [] : [process]));
    for (const { to, lease } of [...statuses.flatMap(({ handedOver }) => handedOver), ...ownMoves])
      if (staying.includes(to)) note(to, lease);
    return owners;
  }

  /** Finds the running peers, and calls `listener` whenever they, or the reachable nodes of this process, may have changed. */
  async start(self: PeerRef, listener: () => void): Promise<void> {
    const { system, cluster } = this;
    const onChange = (): void => {
      this.activity.onChange();
      for (const client of this.clients) if (this.isGone(client)) this.clients.delete(client);
      listener();
    };
    if (cluster.role === 'client') this.ownClient = self;
    this.subscriptions.push(
      system.watch<PeerProtocol>(this.key, (refs) => {
        this.offered = refs.filter((ref) => cluster.processOf(ref) !== this.process);
        onChange();
      }),
      cluster.watch(onChange),
      cluster.detector.watch(() => {
        for (const [end, ref] of this.waits) if (this.isGone(ref)) end();
        onChange();
      }),
    );
    // Each process answers the watch before the find, so this waits for their first lists. The result of the find can be
    // older than the watch's latest list, and must not replace it.
    await system.find(this.key);
    await clientHost(system).nextTurn();
  }

  onClientRequest(client: PeerRef): void {
    this.clients.add(client);
  }

  get hasClients(): boolean {
    return this.clients.size > 0;
  }

  /** Resolves with the statuses of those processes that are clients, and answer. */
  async clientsAmong(processes: readonly string[]): Promise<PeerStatus[]> {
    const refs = [...this.clients].filter((ref) => processes.includes(this.cluster.processOf(ref)));
    const asks = refs.map((ref) => ref.ask.status(undefined, { timeout: STATUS_TIMEOUT }).catch(() => []));
    return (await Promise.all(asks)).flat();
  }

  /** Resolves when the clients have no call in flight to a former owner. An unresponsive client delays it only briefly. */
  async notifyClients(): Promise<void> {
    await Promise.all(this.clients.values().map((ref) => this.notify(ref)));
  }

  /**
   * Begins a round of the coordinator. It is like `refresh`, but sends nothing while the cluster is idle.
   *
   * @param own The status of this process. The others are notified if it has changed.
   */
  async poll(own: PeerStatus, isFailing: boolean): Promise<void> {
    const { activity, refs } = this;
    if (activity.mustNotify(own) && this.ownClient === undefined)
      for (const ref of [...refs, ...this.clients]) void this.notify(ref);
    if (isFailing || !this.haveAnswered || !this.areInContact || this.hasGivenUp) activity.onChange();
    if (activity.mustAsk(refs.length)) await this.refresh();
  }

  /** Asks every peer for its status. A request that is already in flight is shared. */
  async refresh(): Promise<void> {
    await Promise.all(this.refs.map((ref) => this.asking.get(ref) ?? this.ask(ref)));
    this.dropFailed();
  }

  /** Like `refresh`, but the answers reflect everything that happened before this call. */
  async refreshAgain(): Promise<void> {
    await Promise.all(
      this.refs.map((ref) => Promise.resolve(this.asking.get(ref)).then(() => this.asking.get(ref) ?? this.ask(ref))),
    );
  }

  /** Waits for a peer's answer. Resolves with undefined as soon as the peer is gone, before its nodes are declared down. */
  unlessGone<T>(ref: PeerRef, answer: Promise<T>): Promise<T | undefined> {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    const end = (): void => resolve(undefined);
    this.waits.set(end, ref);
    if (this.isGone(ref)) end();
    return Promise.race([answer, promise]).finally(() => this.waits.delete(end));
  }

  /** Starts a check of the process of an actor that is slow to answer. @returns whether that process is gone already */
  suspect(ref: AnyRef): boolean {
    this.cluster.detector.suspect(ref);
    return this.isGone(ref);
  }

  isReachable(node: number): boolean {
    return this.cluster.detector.isReachable(node);
  }

  close(): void {
    for (const cancel of this.subscriptions) cancel();
  }

  private get listed(): readonly PeerRef[] {
    return this.offered.filter((ref) => !this.isGone(ref));
  }

  /** A peer that is no longer listed is asked too, because the error shows whether it is unreachable or has stopped. */
  private get refs(): readonly PeerRef[] {
    const refs = [...this.all.map(({ ref }) => ref), ...this.listed];
    return [...new Map(refs.map((ref) => [this.cluster.processOf(ref), ref])).values()];
  }

  private async notify(ref: PeerRef): Promise<void> {
    if (this.isGone(ref)) return;
    await ref.ask.changed(undefined, { timeout: STATUS_TIMEOUT }).catch((error: unknown) => {
      // A client that returns sees a change in the cluster, and asks again.
      if (isTroupeError(error, 'TROUPE_DEAD_REF') || this.cluster.detector.stateOf(ref) !== 'present')
        this.clients.delete(ref);
      else this.activity.onNotificationFailed();
    });
  }

  private isGone(ref: AnyRef): boolean {
    return this.cluster.detector.stateOf(ref) === 'gone';
  }

  private hasEnded({ ref, incarnation, status }: Peer): boolean {
    const isEvicted = incarnation !== undefined && this.memberOf(status.process)?.incarnation !== incarnation;
    return this.isGone(ref) || (isEvicted && !this.offered.includes(ref));
  }

  private dropFailed(): void {
    for (const [process, peer] of this.known) if (this.hasEnded(peer)) this.known.delete(process);
    const { all } = this;
    const away = all.filter(({ isInContact }) => !isInContact);
    if (2 * away.length > all.length + 1) return;
    for (const peer of away) peer.isGivenUp = this.cluster.detector.stateOf(peer.ref) === 'unresponsive';
  }

  private ask(ref: PeerRef): Promise<void> {
    const process = this.cluster.processOf(ref);
    const asking = this.unlessGone(ref, ref.ask.status(this.ownClient, { timeout: STATUS_TIMEOUT }))
      .then((status) => status && this.record(ref, { ...status, process }))
      .catch((error: unknown) => {
        const peer = this.known.get(process);
        if (peer?.ref !== ref) return;
        peer.isInContact = false;
        if (isTroupeError(error, 'TROUPE_DEAD_REF')) this.known.delete(process);
      })
      .finally(() => this.asking.delete(ref));
    this.asking.set(ref, asking);
    return asking;
  }

  private record(ref: PeerRef, status: PeerStatus): void {
    for (const { leases } of status.hosts)
      for (const [shard, epoch] of leases) if (epoch > (this.epochs.get(shard) ?? 0)) this.epochs.set(shard, epoch);
    const incarnation = this.memberOf(status.process)?.incarnation;
    this.activity.onStatus(this.known.get(status.process)?.status, status);
    this.known.set(status.process, { ref, incarnation, status, isInContact: true, isGivenUp: false });
  }

  private memberOf(process: string): Cluster['view']['members'][number] | undefined {
    return this.cluster.view.members.find((member) => member.process === process);
  }
}
