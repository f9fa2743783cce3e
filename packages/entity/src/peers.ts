/**
 * One process's knowledge of the other processes that run entities.
 *
 * A peer counts until it leaves the cluster's view, even while it is unreachable. Two processes that cannot reach each
 * other therefore do not take each other's shards. Without a view, a peer counts while the receptionist lists it.
 */

import type { Cluster, System } from '@troupe/actors';
import type { PeerProtocol, PeerRef, PeerStatus } from './actors.ts';
import type { Lease } from './protocol.ts';

export const PEER_KEY = 'troupe/entities';
const STATUS_TIMEOUT = 1_000;

interface Peer {
  readonly ref: PeerRef;
  readonly incarnation: string | undefined;
  readonly status: PeerStatus;
}

export class Peers {
  private readonly system: System;
  private readonly cluster: Cluster;
  private listed: readonly PeerRef[] = [];
  private readonly known = new Map<string, Peer>();
  private readonly asking = new Map<PeerRef, Promise<void>>();
  private readonly subscriptions: (() => void)[] = [];

  constructor(system: System, cluster: Cluster) {
    this.system = system;
    this.cluster = cluster;
  }

  get process(): string {
    return this.cluster.process;
  }

  get version(): string {
    return this.memberOf(this.process)?.version ?? '';
  }

  get all(): readonly Peer[] {
    const isMember = ({ ref, incarnation, status }: Peer): boolean =>
      this.cluster.view.number === 0
        ? this.listed.includes(ref)
        : incarnation !== undefined && this.memberOf(status.process)?.incarnation === incarnation;
    return [...this.known.values()].filter(isMember);
  }

  /** Whether every process that the receptionist lists has reported its status. */
  get haveAnswered(): boolean {
    return this.listed.every((ref) => this.known.get(this.cluster.processOf(ref))?.ref === ref);
  }

  /**
   * Returns the peer with the highest epoch for each shard that a peer serves. A shard that is moving to a peer counts as
   * that peer's, because a second claim would make the peer's first calls fail.
   */
  owners(): ReadonlyMap<number, { readonly process: string; readonly epoch: number }> {
    const owners = new Map<number, { readonly process: string; readonly epoch: number }>();
    const note = (process: string, [shard, epoch]: Lease): void => {
      if (epoch > (owners.get(shard)?.epoch ?? 0)) owners.set(shard, { process, epoch });
    };
    const statuses = this.all.map(({ status }) => status);
    for (const { process, hosts } of statuses)
      for (const lease of hosts.flatMap(({ leases }) => leases)) note(process, lease);
    const staying = statuses.flatMap(({ process, isLeaving }) => (isLeaving ? [] : [process]));
    for (const { to, lease } of statuses.flatMap(({ handedOver }) => handedOver))
      if (staying.includes(to)) note(to, lease);
    return owners;
  }

  /** Finds the running peers, and calls `onChange` whenever they may have changed. */
  async start(onChange: () => void): Promise<void> {
    const list = (refs: readonly PeerRef[]): void => {
      this.listed = refs.filter((ref) => this.cluster.processOf(ref) !== this.process);
    };
    const watch = this.system.watch<PeerProtocol>(PEER_KEY, (refs) => {
      list(refs);
      onChange();
    });
    this.subscriptions.push(watch, this.cluster.watch(onChange));
    list(await this.system.find<PeerProtocol>(PEER_KEY));
  }

  /** Asks every peer for its status. A request that is already in flight is shared. */
  async refresh(): Promise<void> {
    await Promise.all(this.listed.map((ref) => this.asking.get(ref) ?? this.ask(ref)));
  }

  /** Like `refresh`, but the answers reflect everything that happened before this call. */
  async refreshAgain(): Promise<void> {
    await Promise.all(
      this.listed.map((ref) => Promise.resolve(this.asking.get(ref)).then(() => this.asking.get(ref) ?? this.ask(ref))),
    );
  }

  close(): void {
    for (const cancel of this.subscriptions) cancel();
  }

  private ask(ref: PeerRef): Promise<void> {
    const asking = ref.ask
      .status(undefined, { timeout: STATUS_TIMEOUT })
      .then((status) => {
        const process = this.cluster.processOf(ref);
        this.known.set(process, {
          ref,
          incarnation: this.memberOf(process)?.incarnation,
          status: { ...status, process },
        });
      })
      .catch(() => {})
      .finally(() => this.asking.delete(ref));
    this.asking.set(ref, asking);
    return asking;
  }

  private memberOf(process: string): Cluster['view']['members'][number] | undefined {
    return this.cluster.view.members.find((member) => member.process === process);
  }
}
