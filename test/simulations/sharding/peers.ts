/**
 * Simulated peers start, stop answering, are evicted and end. The model predicts which of them count, when they are asked and
 * notified, who owns each shard, and which shards this process may claim.
 */
import { actorError, type Cluster } from '@troupe/actors';
import type { HostRef, Lease } from '../../../packages/entity/src/routing/protocol.ts';
import type { PeerRef, PeerStatus } from '../../../packages/entity/src/sharding/actors.ts';
import { Claims } from '../../../packages/entity/src/sharding/claims.ts';
import { Peers } from '../../../packages/entity/src/sharding/peers.ts';
import { memoryStore } from '../../../packages/entity/src/store/memory-store.ts';
import type { Bench } from './bench.ts';

const NAMES = ['p', 'q', 'r'];
const SHARDS = [0, 1, 2];
const ACTIVE_TIME = 3_000;
const IDLE_TIME_PER_PEER = 15_000;
const CONTESTED_PAUSE = 30_000;

const statusOf = (process: string, leases: readonly Lease[] = []): PeerStatus => ({
  process,
  version: '',
  isLeaving: false,
  hosts: [{ host: process as unknown as HostRef, leases }],
  handedOver: [],
});

/** One start of a process. It is also the ref of its coordinator. */
class Remote {
  state: 'up' | 'slow' | 'unresponsive' | 'gone' | 'closed' = 'up';
  isListed = true;
  isInView = true;
  status: PeerStatus;
  readonly received: string[] = [];
  readonly ask = { status: () => this.#answer('status'), changed: () => this.#answer('changed') };

  constructor(process: string) {
    this.status = statusOf(process);
  }

  async #answer(request: string): Promise<PeerStatus> {
    this.received.push(request);
    if (this.state === 'up') return this.status;
    throw actorError(this.state === 'closed' ? 'TROUPE_DEAD_REF' : 'TROUPE_ASK_TIMEOUT', 'There is no answer.');
  }
}

interface Known {
  readonly status: PeerStatus;
  readonly wasInView: boolean;
  isInContact: boolean;
  isGivenUp: boolean;
}

class PeersModel {
  readonly #bench: Bench;
  readonly #peers: Peers;
  readonly #claims: Claims;
  readonly #store = memoryStore();
  readonly #listeners = new Set<(refs: Remote[]) => void>();
  readonly #remotes = new Map<string, Remote>();
  readonly #known = new Map<Remote, Known>();
  readonly #clients = new Set<Remote>();
  /** The highest epoch of each shard that this process has claimed or been told of. */
  readonly #seen = SHARDS.map(() => 0);
  readonly #fencedAt = SHARDS.map(() => -Infinity);
  readonly #times = { changed: 0, asked: -Infinity, notified: -Infinity };
  readonly #isClient: boolean;
  readonly #hasEarlierRelease: boolean;
  #client = new Remote('client');
  #own = statusOf('self');
  #hasUpdate = true;

  constructor(bench: Bench) {
    this.#bench = bench;
    this.#isClient = bench.oneIn(6, 'client');
    this.#hasEarlierRelease = bench.oneIn(8, 'release 0.3');
    this.#times.changed = bench.now;
    const remotes = this.#remotes;
    const watch = (listener: (refs: Remote[]) => void) =>
      this.#listeners.add(listener) && (() => this.#listeners.delete(listener));
    const cluster = {
      process: 'self',
      role: this.#isClient ? 'client' : 'host',
      watch,
      processOf: ({ status }: Remote) => status.process,
      detector: {
        watch,
        stateOf: ({ state }: Remote) => (state === 'gone' || state === 'unresponsive' ? state : 'present'),
      },
      get view() {
        return {
          members: [...remotes].flatMap(([process, remote]) =>
            remote.isInView ? [{ process, incarnation: remote }] : [],
          ),
        };
      },
    };
    const kernel = bench.kernel({ nodes: this.#hasEarlierRelease ? { remote: { featureLevel: 1 } } : {} });
    const system = { kernel, find: async () => [], watch: (_key: string, listener: never) => watch(listener) };
    this.#peers = new Peers(Object.setPrototypeOf(system, bench.system), cluster as unknown as Cluster, 'entity');
    this.#claims = new Claims(kernel, this.#store, this.#peers);
  }

  async run(): Promise<void> {
    const bench = this.#bench;
    await Promise.all([this.#peers.start(new Remote('self') as unknown as PeerRef, () => {}), bench.advance(0)]);
    const operations = {
      peer: () => this.#changePeer(bench.pick('peer', NAMES)),
      status: () => this.#changeStatus(this.#remotes.get(bench.pick('peer', NAMES))),
      client: () => this.#changeClient(),
      claim: () => this.#claim(),
      refresh: () => bench.oneIn(3, 'refresh') && this.#refresh(),
      round: () => this.#round(500),
      'later round': () => this.#round(bench.pick('ticks', [1_000, 1_500, ACTIVE_TIME, IDLE_TIME_PER_PEER])),
    };
    await bench.perform(150, operations, () => this.#verify());
    this.#peers.close();
    bench.expect('the subscriptions after close', this.#listeners.size, 0);
  }

  get #listed(): Remote[] {
    return [...this.#remotes.values()].filter(({ isListed, state }) => isListed && state !== 'gone');
  }

  /** The peers that have answered once, and have not ended. */
  get #alive(): [Remote, Known][] {
    return [...this.#known].filter(
      ([{ state, isListed, isInView }, { wasInView }]) => state !== 'gone' && (isListed || isInView || !wasInView),
    );
  }

  get #counted(): [Remote, Known][] {
    return this.#alive.filter(([, { isGivenUp }]) => !isGivenUp);
  }

  get #facts(): Pick<Peers, 'haveAnswered' | 'areInContact' | 'hasGivenUp'> {
    return {
      haveAnswered: this.#listed.every((remote) => this.#known.has(remote)),
      areInContact: this.#counted.every(([, { isInContact }]) => isInContact),
      hasGivenUp: this.#counted.length < this.#alive.length,
    };
  }

  #announce(): void {
    this.#times.changed = this.#bench.now;
    const offered = [new Remote('self'), ...this.#remotes.values()].filter(({ isListed }) => isListed);
    for (const listener of this.#listeners) listener(offered);
  }

  async #changePeer(name: string): Promise<void> {
    const [bench, remote] = [this.#bench, this.#remotes.get(name)];
    if (remote === undefined || remote.state === 'gone') {
      this.#remotes.set(name, new Remote(name));
      return this.#announce();
    }
    let hasEnded = false;
    const wait = (): void =>
      void this.#peers.unlessGone(remote as unknown as PeerRef, new Promise(() => {})).then(() => (hasEnded = true));
    const waitsFirst = bench.oneIn(2, 'waits first');
    if (waitsFirst) wait();
    remote.state =
      remote.state === 'closed'
        ? 'gone'
        : bench.pick('state', ['up', 'up', 'up', 'slow', 'unresponsive', 'unresponsive', 'gone', 'closed']);
    remote.isListed = remote.state === 'up' || (remote.state !== 'closed' && bench.oneIn(2, 'listed'));
    remote.isInView = !bench.oneIn(4, 'evicted');
    this.#announce();
    if (!waitsFirst) wait();
    await bench.advance(0);
    bench.expect('whether a wait for a peer ends', hasEnded, remote.state === 'gone');
  }

  async #changeStatus(remote: Remote | undefined): Promise<void> {
    const bench = this.#bench;
    if (remote === undefined) return;
    const shard = bench.pick('shard', SHARDS);
    const lease: Lease = [shard, (await this.#store.claim([shard]))[0] as number];
    const handedOver = bench.oneIn(3, 'handed over') ? [{ to: bench.pick('heir', NAMES), lease }] : [];
    remote.status = {
      ...statusOf(remote.status.process, handedOver.length > 0 ? [] : [lease]),
      handedOver,
      isLeaving: bench.oneIn(4, 'leaving'),
    };
  }

  #changeClient(): void {
    if (this.#client.state === 'gone') this.#client = new Remote('client');
    const client = this.#client;
    client.state = this.#bench.pick('state', ['up', 'up', 'slow', 'unresponsive', 'closed', 'gone']);
    if (client.state === 'gone') this.#clients.delete(client);
    if (client.state !== 'up') return;
    this.#peers.onClientRequest(client as unknown as PeerRef);
    this.#clients.add(client);
  }

  /** A shard is left alone if a process out of contact may have claimed it. */
  async #claim(): Promise<void> {
    const [bench, { areInContact, hasGivenUp }] = [this.#bench, this.#facts];
    for (const shard of bench.someOf('fenced', SHARDS, 5)) {
      this.#claims.onFenced([[shard, 0]]);
      this.#fencedAt[shard] = bench.now;
    }
    const [wanted, epochs] = [bench.someOf('wanted', SHARDS), await this.#store.epochs(SHARDS)];
    const isSafe = (shard: number): boolean =>
      epochs[shard] === this.#seen[shard] ||
      (areInContact && !(hasGivenUp && bench.now - (this.#fencedAt[shard] as number) < CONTESTED_PAUSE));
    const leases = wanted
      .filter(isSafe)
      .map((shard): Lease => [shard, (this.#seen[shard] = (epochs[shard] as number) + 1)]);
    bench.expect('the claimed shards', await this.#claims.claim(wanted), leases);
    if (leases.length > 0) [this.#own, this.#hasUpdate] = [statusOf('self', leases), true];
  }

  async #round(delay: number): Promise<void> {
    const [bench, times, { haveAnswered, areInContact, hasGivenUp }] = [this.#bench, this.#times, this.#facts];
    await bench.advance(delay);
    const [{ now }, isFailing] = [bench, bench.oneIn(10, 'failing')];
    const peers = new Set([...this.#listed, ...this.#counted.map(([remote]) => remote)]);
    if (this.#hasUpdate || isFailing || !haveAnswered || !areInContact || hasGivenUp) times.changed = now;
    const notifies = this.#hasUpdate && now - times.notified >= ACTIVE_TIME / 2 && !this.#hasEarlierRelease;
    const asks = now - times.changed <= ACTIVE_TIME || now - times.asked >= peers.size * IDLE_TIME_PER_PEER;
    const notified = notifies && !this.#isClient ? [...peers, ...this.#clients] : [];
    await this.#peers.poll(this.#own, isFailing);
    for (const remote of [...this.#remotes.values(), this.#client]) {
      const expected = [notified.includes(remote) && 'changed', asks && peers.has(remote) && 'status'].filter(Boolean);
      bench.expect(`the requests to '${remote.status.process}'`, remote.received.splice(0), expected);
    }
    if (notifies) [times.notified, this.#hasUpdate] = [now, notified.some(({ state }) => state === 'slow')];
    for (const remote of notified) if (remote.state !== 'up' && remote.state !== 'slow') this.#clients.delete(remote);
    if (!asks) return;
    times.asked = now;
    this.#onAsked(peers);
  }

  /** Concurrent refreshes share their requests, unless they need a later answer. */
  async #refresh(): Promise<void> {
    const bench = this.#bench;
    const peers = new Set([...this.#listed, ...this.#counted.map(([remote]) => remote)]);
    const again = peers.values().every(({ state }) => state === 'up') ? bench.pick('later answers', [0, 1, 2]) : 0;
    const refreshes = [this.#peers.refresh(), this.#peers.refresh()];
    await Promise.all([...refreshes, ...Array.from({ length: again }, () => this.#peers.refreshAgain())]);
    for (const { received } of peers)
      bench.expect('the requests of refreshes', received.splice(0).length, again > 0 ? 2 : 1);
    this.#onAsked(peers);
  }

  #onAsked(peers: ReadonlySet<Remote>): void {
    const [known, times] = [this.#known, this.#times];

    for (const remote of peers) {
      const [{ state, status, isInView }, before] = [remote, known.get(remote)];
      if (before !== undefined) before.isInContact = false;
      if (state === 'closed') known.delete(remote);
      if (state !== 'up') continue;
      // A new start that has the status of the last one is no change.
      const last = known.values().find((each) => each.status.process === status.process);
      if (JSON.stringify(last?.status) !== JSON.stringify(status)) times.changed = this.#bench.now;
      known.set(remote, { status, wasInView: isInView, isInContact: true, isGivenUp: false });
      for (const [shard, epoch] of status.hosts[0]?.leases ?? [])
        this.#seen[shard] = Math.max(epoch, this.#seen[shard] as number);
    }
    const alive = new Map(this.#alive);
    for (const remote of known.keys()) if (!alive.has(remote)) known.delete(remote);
    // Unresponsive peers are given up only if at least half of the processes, including this one, are in contact.
    const away = this.#counted.filter(([, { isInContact }]) => !isInContact);
    if (away.length <= 1 + this.#counted.length - away.length)
      for (const [{ state }, peer] of away) peer.isGivenUp = state === 'unresponsive';
  }

  #verify(): void {
    const [bench, { haveAnswered, areInContact, hasGivenUp, hasCrashed, all }] = [this.#bench, this.#peers];
    const statuses = this.#counted.map(([, { status }]) => status);
    const namesOf = (some: readonly PeerStatus[]): string[] => some.map(({ process }) => process).sort();
    bench.expect('the peers that count', namesOf(all.map(({ status }) => status)), namesOf(statuses));
    bench.expect('the state of the peers', { haveAnswered, areInContact, hasGivenUp }, this.#facts);
    const alive = new Map(this.#alive);
    bench.expect(
      'whether a peer has crashed',
      hasCrashed,
      [...this.#known].some(([remote, { status }]) => !alive.has(remote) && !status.isLeaving),
    );
    const staying = namesOf(statuses.filter(({ isLeaving }) => !isLeaving));
    const holdings = statuses.flatMap(({ process, hosts, handedOver }) => [
      ...(hosts[0]?.leases ?? []).map((lease) => ({ to: process, lease })),
      ...handedOver.filter(({ to }) => staying.includes(to)),
    ]);
    const owners = holdings
      .sort((a, b) => a.lease[1] - b.lease[1])
      .map(({ to, lease: [shard, epoch] }) => [shard, { process: to, epoch }] as const);
    bench.expect('the owners', this.#peers.owners(), new Map(owners));
  }
}

export const followPeers = (bench: Bench): Promise<void> => new PeersModel(bench).run();
