/**
 * Real members under generated requests, faults and ring changes. After each fault-free period, the replicas must
 * have converged on the acknowledged writes.
 */

import type { DhtDurable } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { MEMORY_FULL, PARTITIONED, UNKNOWN } from '../reference/grammar.ts';
import { except, replicasOf } from '../reference/quorums.ts';
import { isDeleted } from '../reference/versions.ts';
import { check, type Model, modelSimulation, type Run, same } from '../run.ts';
import { Cluster, emptyDisk, RETRY_TICKS } from './cluster.ts';
import type { Host } from './host.ts';
import { PROPERTIES } from './properties.ts';
import { Requests } from './requests.ts';

/** Enough round trips to transfer, hand off and purge every key in a chunk of its own. */
const ROUND_TRIPS_MAX = 600;
const REQUESTS = ['batch', 'batch', 'batch', 'batch', 'directWrite', 'fetch', 'administer', 'administer'] as const;
const RARE_REQUESTS = ['scan', 'list', 'badRequests', 'badMessages', 'badMessages', 'badStart'] as const;

class Members implements Model {
  readonly #run: Run;
  readonly #cluster: Cluster;
  readonly #requests: Requests;
  readonly #destroysData: boolean;
  readonly #copies = new Map<NodeId, DhtDurable>();
  /** The members that run on an older copy of their disk. The operator empties them in the end. */
  readonly #rolledBack = new Set<NodeId>();

  constructor(run: Run) {
    this.#run = run;
    this.#cluster = new Cluster(run);
    this.#requests = new Requests(this.#cluster);
    this.#destroysData = run.oneIn(2, 'data loss');
  }

  step(): void {
    const run = this.#run;
    const host = this.#cluster.host();
    if (run.oneIn(5, 'fault')) this.#fault(host);
    else
      this.#requests[run.oneIn(6, 'rare') ? run.pick('request', RARE_REQUESTS) : run.pick('request', REQUESTS)](host);
    run.advance(run.pick('pause', [0, 0, 1, 1, 2, 4, 10, 25]));
    if (run.oneIn(25, 'ring change')) this.#changeRing(this.#cluster.host().state.self, host);
    if (run.oneIn(40, 'repair')) this.#heal();
    if (!run.oneIn(80, 'fault-free period')) return;
    this.finish();
    run.advance(run.pick('idle time', [0, 1_000, 2_500]));
  }

  finish(): void {
    const cluster = this.#cluster;
    const { antiEntropyTicks, purgeTicks } = cluster.timing;
    this.#heal();
    for (const id of this.#rolledBack) cluster.start(id, emptyDisk());
    this.#rolledBack.clear();
    const periods = 20 * (antiEntropyTicks + purgeTicks);
    const deadline = this.#run.now + periods + ROUND_TRIPS_MAX * Math.max(RETRY_TICKS, 2 * cluster.delay());
    for (let obstacle = this.#obstacle(); obstacle !== undefined; obstacle = this.#obstacle()) {
      check(PROPERTIES.convergence, 'the store has converged', this.#run.now < deadline, [
        obstacle,
        cluster.network,
        cluster.timing,
      ]);
      for (const host of cluster.hosts.values()) {
        if (host.state.view.ring !== cluster.ring) host.ask({ kind: 'ring', ring: cluster.ring });
        if (host.options.pacedTransfers && cluster.ring.next !== null) host.ask({ kind: 'transfer' });
      }
      this.#run.advance(RETRY_TICKS);
    }
    this.#audit();
  }

  #fault(host: Host): void {
    const [run, cluster] = [this.#run, this.#cluster];
    const { self } = host.state;
    const some = (): NodeId[] => run.several(3, () => run.pick('member', cluster.ids));
    run.pick<() => unknown>('fault', [
      () => (cluster.network = run.pick('network', ['good', 'slow', 'erratic', 'erratic'])),
      () => (cluster.isolated = some().slice(1)),
      () => (host.diskHealth = run.pick('disk', ['slow', 'failing'])),
      () => host.setMemory(!host.isFull),
      () => host.ask({ kind: 'suspect', members: some() }),
      () => this.#detectFailures(),
      () => (host.isUp = false),
      () => cluster.start(self, host.disk),
      () => this.#destroysData && this.#replaceDisk(self),
    ])();
  }

  #detectFailures(): void {
    const { hosts, ids, isolated } = this.#cluster;
    for (const [self, host] of hosts) {
      const members = ids.filter((id) => !hosts.get(id)?.isUp || isolated.includes(id) !== isolated.includes(self));
      host.ask({ kind: 'suspect', members });
    }
  }

  #replaceDisk(id: NodeId): void {
    const copy = this.#run.oneIn(3, 'empty disk') ? undefined : this.#copies.get(id);
    this.#copies.delete(id);
    if (copy !== undefined) this.#rolledBack.add(id);
    this.#cluster.start(id, copy ?? emptyDisk());
  }

  #changeRing(id: NodeId, via: Host): void {
    const cluster = this.#cluster;
    const { members, next, layout } = cluster.ring;
    const absent = except(
      cluster.ids,
      (next ?? members).map((member) => member.id),
    );
    if (absent.length > this.#run.choose('spare nodes', 2))
      return cluster.commit(
        { kind: 'join', store: layout.store, member: { id: this.#run.pick('member', absent) } },
        via,
      );
    const isDead = this.#destroysData && this.#run.oneIn(2, 'remove');
    cluster.hasLostData ||= isDead;
    cluster.commit({ kind: isDead ? 'remove' : 'leave', id }, via);
  }

  #heal(): void {
    const cluster = this.#cluster;
    cluster.isolated = [];
    cluster.network = this.#run.oneIn(8, 'slow network') ? 'slow' : 'good';
    for (const [id, host] of cluster.hosts) {
      if (!this.#copies.has(id)) this.#copies.set(id, { ...host.disk, entries: new Map(host.disk.entries) });
      host.diskHealth = 'good';
      if (!host.isUp) cluster.start(id, host.disk);
      else if (host.isFull) host.setMemory(false);
    }
    this.#detectFailures();
  }

  #obstacle(): string | undefined {
    const cluster = this.#cluster;
    const { ring } = cluster;
    if (ring.next !== null) return 'the transition has not ended';
    const stores = new Map(ring.members.map(({ id }) => [id, cluster.host(id).entries]));
    for (const [id, entries] of stores) {
      const { state, unanswered } = cluster.host(id);
      if (state.view.ring !== ring || state.view.me === null || state.isOutdated) return `${id} does not serve`;
      if (state.batches.size > 0) return `${id} has operations`;
      if (unanswered.length > 0) return `${id} has not answered a '${unanswered[0]?.kind}' request`;
      for (const [key, entry] of entries) {
        const { owners } = replicasOf(ring, key);
        if (!owners.includes(id)) return `${id} has hints`;
        if (isDeleted(entry)) return `${id} has tombstones`;
        if (owners.some((owner) => !same(stores.get(owner)?.get(key), entry))) return `the replicas of ${key} differ`;
      }
    }
    return undefined;
  }

  #audit(): void {
    const cluster = this.#cluster;
    const { history, ring } = cluster;
    for (const host of cluster.hosts.values()) {
      host.auditHashes();
      for (const [name, count] of Object.entries(host.state.counters)) if (count > 0) this.#run.reach(name);
    }
    if (cluster.hasLostData) history.onDataLoss();
    cluster.hasLostData = false;
    history.audit(new Map(ring.members.flatMap(({ id }) => [...cluster.host(id).entries])));
  }
}

export default modelSimulation({
  name: 'dht:members',
  steps: 200,
  create: (run) => new Members(run),
  properties: Object.values(PROPERTIES),
  conditions: [
    'readRepairs',
    'hintsDelivered',
    'antiEntropyRepairs',
    'tombstonesPurged',
    MEMORY_FULL,
    PARTITIONED,
    UNKNOWN,
    'TROUPE_DHT_TOO_MANY_SIBLINGS',
    'a direct write is stored',
    'a direct write crosses a ring change',
    'a write is acknowledged',
  ],
});
