/** Workers start, exit, lose their connections and are removed, also while they are being given shards. */
import type { Context } from '@troupe/actors';
import { ALL_SHARDS } from '../../../packages/entity/src/routing/placement.ts';
import type { HostMessage, HostSettings, Lease } from '../../../packages/entity/src/routing/protocol.ts';
import { LocalShards } from '../../../packages/entity/src/sharding/local-shards.ts';
import type { Bench } from './bench.ts';
import { type Held, Transfers } from './transfers.ts';

const PAUSE_MAX = 60_000;
const MARGIN = 100;
/** The reason of an exit, whether an actor was running, and whether an entity may have caused it. */
const EXITS = [
  ['it threw', false, true],
  ['it exited', false, true],
  ['it ran out of memory', true, true],
  ['it threw', true, false],
  ['it was killed', false, false],
] as const;

class Worker {
  isUp = false;
  hasHost = false;
  isRestarting = false;
  isDraining = false;
  isReachable = true;
  life = 0;
  reason = '';
  exits: number[] = [];
  pausedUntil = 0;
}

class NodesModel {
  readonly #bench: Bench;
  readonly #local: LocalShards;
  /** By index. The first is the main node. */
  readonly #nodes: readonly Worker[];
  readonly #policy: { readonly restarts: number; readonly restartPeriod: number };
  readonly #exitedInActor = new Map<number, boolean>();
  /** The shards that the nodes have been given. */
  readonly #held = new Map<number, Held>();
  #crashed: number | undefined;
  #epoch = 0;
  #resumptions = 0;

  constructor(bench: Bench) {
    this.#bench = bench;
    this.#nodes = Array.from({ length: bench.pick('nodes', [2, 3, 4, 5]) }, () => new Worker());
    this.#policy = {
      restarts: bench.pick('restarts', [1, 2]),
      restartPeriod: bench.pick('period', [2_000, PAUSE_MAX, PAUSE_MAX + 1_000]),
    };
    const nodes = {
      isRemote: () => false,
      nameOf: (node: number) => `n${node}`,
      life: (node: number) => this.#at(node).life,
      reason: (node: number) => this.#at(node).reason,
      restartPolicies: { get: () => this.#policy },
      exitedInActor: this.#exitedInActor,
    };
    const kernel = bench.kernel({ nodes, isUp: (node) => this.#at(node).isUp, call: this.#answer.bind(this) });
    const settings = { namespace: 'entity' } as HostSettings;
    this.#local = new LocalShards(
      kernel,
      settings,
      (node) => this.#at(node).isReachable,
      () => this.#resumptions++,
    );
  }

  async run(): Promise<void> {
    const [bench, local] = [this.#bench, this.#local];
    const worker = (): number => bench.pick('worker', [...this.#nodes.keys()].slice(1));
    const transfers = new Transfers(bench, local, this.#held, () => ++this.#epoch);
    await this.#start(0);
    const operations = {
      start: () => this.#start(worker()),
      restart: () => this.#start(worker()),
      exit: () => this.#exit(worker()),
      drain: (node = worker()) =>
        this.#at(node).isUp && bench.oneIn(3, 'drain') && (this.#at(node).isDraining = true) && local.drain(node),
      connection: () => {
        this.#at(worker()).isReachable = !bench.oneIn(3, 'unreachable');
        local.replan();
      },
      transfers: () => transfers.perform(),
      wait: () => this.#wait(),
      place: () => this.#place(bench.oneIn(3, 'exit meanwhile') ? worker() : undefined),
    };
    await bench.perform(50, operations, () => {
      this.#verify();
      transfers.verify();
    });
  }

  #at(node: number): Worker {
    return this.#nodes[node] as Worker;
  }

  /** The workers that should have the shards. */
  get #serving(): number[] {
    const usable = this.#nodes.flatMap(({ hasHost, isDraining, pausedUntil }, node) =>
      node > 0 && hasHost && !isDraining && pausedUntil <= this.#bench.now ? [node] : [],
    );
    const reachable = usable.filter((node) => this.#at(node).isReachable);
    return reachable.length > 0 ? reachable : usable;
  }

  /** A node releases half of the shards at a time. */
  async #answer(node: number, message: Extract<HostMessage, { leases: unknown }>): Promise<readonly Lease[]> {
    const { op, leases } = message;
    const some = op === 'entity-assign' ? leases : leases.slice(leases.length > 16 ? leases.length >> 1 : 0);
    for (const [index, [shard, epoch]] of some.entries())
      if (message.op === 'entity-assign') this.#held.set(shard, { ...message.terms[index], node, epoch });
      else if (this.#held.get(shard)?.node === node) this.#held.delete(shard);
    return some;
  }

  async #start(node: number): Promise<void> {
    const [bench, worker] = [this.#bench, this.#at(node)];
    if (worker.isUp) return;
    worker.isUp = true;
    const [fails, exits] = [node > 0 && bench.oneIn(6, 'fails to load'), node > 0 && bench.oneIn(5, 'exits meanwhile')];
    const host = { node, ask: { start: () => fails && Promise.reject(new Error('It cannot load.')) } };
    const adding = this.#local.addHost({ spawn: async () => host } as unknown as Context, node);
    if (exits) this.#exit(node);
    // Its next incarnation may be up before the answer of this one arrives.
    worker.isUp = !exits || bench.oneIn(2, 'is back');
    bench.expect(
      'whether a start fails',
      await adding.then(
        () => false,
        () => true,
      ),
      fails && !exits,
    );
    worker.isUp = !exits;
    if (!exits) Object.assign(worker, { hasHost: !fails, isRestarting: false });
    if (worker.hasHost && this.#crashed === node) this.#crashed = undefined;
  }

  #exit(node: number): void {
    const [bench, worker, { restarts, restartPeriod }] = [this.#bench, this.#at(node), this.#policy];
    if (!worker.isUp) return;
    const [[reason, isInActor, isBlamed], isFinal] = [bench.pick('exit', EXITS), bench.oneIn(3, 'final')];
    const shards = ALL_SHARDS.filter((shard) => this.#held.get(shard)?.node === node);
    for (const shard of shards) this.#held.delete(shard);
    if (isFinal && isBlamed && shards.length > 0) this.#crashed = node;
    const matters = worker.hasHost || (isFinal && worker.isRestarting);
    worker.exits = isFinal ? [] : [...worker.exits, bench.now];
    const wait = (worker.exits.at(-restarts) ?? -Infinity) + restartPeriod - bench.now;
    worker.pausedUntil = isBlamed && wait >= 0 && wait <= PAUSE_MAX ? bench.now + wait + MARGIN : 0;
    worker.isRestarting = !isFinal && (worker.isRestarting || worker.hasHost);
    worker.isDraining &&= !isFinal;
    Object.assign(worker, { isUp: false, hasHost: false, life: worker.life + 1, reason });
    this.#exitedInActor.set(node, isInActor);
    bench.expect('whether an exit changes the placement', this.#local.removeHost(node, isFinal), matters);
  }

  async #wait(): Promise<void> {
    const bench = this.#bench;
    const paused = this.#nodes.filter(({ pausedUntil }) => pausedUntil > bench.now);
    this.#resumptions = 0;
    await bench.advance(bench.pick('ticks', [1_000, 2_000, PAUSE_MAX]));
    bench.expect(
      'the pauses that have ended',
      this.#resumptions,
      paused.filter(({ pausedUntil }) => pausedUntil <= bench.now).length,
    );
  }

  /** Moves the shards as the coordinator does. */
  async #place(exiting: number | undefined): Promise<void> {
    const [bench, local, held, serving] = [this.#bench, this.#local, this.#held, this.#serving];
    const [misplaced, { awaitsWorker }] = [local.misplaced(), local];
    bench.expect('the released shards', (await local.releaseAll(misplaced)).toSorted(), misplaced.toSorted());
    const leases = ALL_SHARDS.filter((shard) => !held.has(shard)).map((shard): Lease => [shard, ++this.#epoch]);
    const assigning = local.assign(leases, undefined, () => ({}));
    const isLost = leases.some(([shard]) => held.get(shard)?.node === exiting);
    if (exiting !== undefined) {
      // A worker is blamed only for the shards that it has confirmed.
      for (const [shard] of leases) if (held.get(shard)?.node === exiting) held.delete(shard);
      this.#exit(exiting);
    }
    bench.expect('whether shards are assigned', await assigning, !awaitsWorker && !isLost);
    local.forget(leases.map(([shard]) => [shard, 0]));
    if (awaitsWorker || exiting !== undefined) return;
    const shares = (serving.length > 0 ? serving : [0]).map((node) => local.on(node).length);
    const even = shares.map((_, index) => Math.floor((ALL_SHARDS.length + index) / shares.length));
    bench.expect('the shares of the nodes', shares.sort(), even);
    local.replan();
    bench.expect('the shards that move without a reason', local.misplaced(), []);
    if (serving.length < 2 || !bench.oneIn(2, 'exit afterwards')) return;
    this.#exit(bench.pick('worker', serving));
    bench.expect('the shards of other workers that an exit moves', local.misplaced().length > 1, false);
  }

  #verify(): void {
    const [bench, serving, { awaitsWorker, failure, cannotHost, owned }] = [this.#bench, this.#serving, this.#local];
    const isExpected = this.#nodes.some(
      (each) => !each.isDraining && (each.isRestarting || each.pausedUntil > bench.now),
    );
    const waits = serving.length === 0 && (isExpected || this.#crashed !== undefined);
    const isCutOff = serving.some((node) => !this.#at(node).isReachable);
    bench.expect(
      'the ability to host',
      { awaitsWorker, hasFailed: failure !== undefined, cannotHost },
      { awaitsWorker: waits, hasFailed: waits && !isExpected, cannotHost: (waits && !isExpected) || isCutOff },
    );
    const wrong = ALL_SHARDS.filter((shard) => owned.get(shard)?.epoch !== this.#held.get(shard)?.epoch);
    bench.expect('the shards whose record differs from their node', wrong, []);
  }
}

export const changeNodes = (bench: Bench): Promise<void> => new NodesModel(bench).run();
