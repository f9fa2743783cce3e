/** A client that runs random operations at every level, one at a time, through the real `DhtClient`. */
import { STAMPS_PER_TICK } from '../core/testing/index.ts';
import { type Context, DhtClient, type Level, type Result, type Ring } from '../index.ts';
import type { QuorumReader } from '../service/shared-reads/quorum-reader.ts';
import { isAcknowledged, type Listing, type Logged, REGISTER, type SetChange, SHORT_TTL_MAX } from './history.ts';
import type { Remote } from './remote.ts';
import { newReader, type OpenTable } from './shared-memory.ts';

/** The state that the sessions of one run share. */
export interface Workload {
  readonly remote: Remote;
  readonly ring: Ring;
  readonly endsAt: number;
  readonly losesData: boolean;
  /** Each run uses a few of the key families, so that their keys see many operations. */
  readonly families: readonly Family[];
  readonly log: Logged[];
  readonly listings: Listing[];
  readonly setChanges: SetChange[];
  events: number;
}

/** The keys with one prefix, which are always used at one level. */
export type Family = readonly [prefix: string, level: Level];

export const STRONG_PREFIX = 'strong-';

const EXPIRING = 'expiring-';

export const FAMILIES: readonly Family[] = [
  ['eventual-', 'eventual'],
  ['causal-', 'causal'],
  ['own-', 'read-your-writes'],
  [`${REGISTER}causal-`, 'causal'],
  [`${REGISTER}monotonic-`, 'monotonic-reads'],
  [`${REGISTER}own-`, 'read-your-writes'],
  [EXPIRING, 'causal'],
  ['weak-', 'weak'],
  [STRONG_PREFIX, 'strong'],
];

/** New keys come into use at this interval. Old keys are rarely written, so a lost write stays visible. */
const KEY_TICKS = 80;
const PAUSE_TICKS_MAX = 20;
const DAY_TICKS = 86_400_000;

export function newClient({ remote, ring }: Workload): DhtClient {
  return new DhtClient(ring, remote.clientHost(ring, remote.world.choose('direct client', 3) > 0), {
    preferred: remote.pick('preferred member', [undefined, ...remote.world.nodes]),
    partitionStrategy: remote.pick('client strategy', ['continue', 'wait'] as const),
    waitTicks: 100,
    retryTicks: 10,
  });
}

export class RandomClient {
  readonly #id: number;
  readonly #workload: Workload;
  readonly #client: DhtClient;
  readonly #reader: QuorumReader | undefined;
  /** For each key, the last context and value read, and the writes that the next write must replace. */
  readonly #known = new Map<string, { context: Context | null; value: string | null; writes: readonly number[] }>();

  constructor(id: number, workload: Workload, openTable?: OpenTable) {
    this.#id = id;
    this.#workload = workload;
    this.#client = newClient(workload);
    const { remote, ring } = workload;
    const mayShare = openTable !== undefined && ring.layout.conflicts === 'last-writer';
    if (mayShare && remote.world.choose('shared memory', 3) > 0)
      this.#reader = newReader(remote, this.#client, openTable);
  }

  run(done: () => void): void {
    const { world } = this.#workload.remote;
    if (world.now >= this.#workload.endsAt) return done();
    const pause = (): void => world.after(world.choose('pause', PAUSE_TICKS_MAX), () => this.run(done));
    if (world.choose('token from the future', 40) === 39)
      this.#client.resume(this.#client.token + DAY_TICKS * STAMPS_PER_TICK);
    this.submit(this.#draw(), pause);
  }

  /** Runs an operation and logs it. */
  submit(operation: Logged['operation'], done: (result: Result) => void): void {
    const workload = this.#workload;
    const { log, ring } = workload;
    const { key } = operation;
    const known = this.#known.get(key) ?? { context: null, value: null, writes: [] };
    const hasSiblings = ring.layout.conflicts === 'siblings';
    const began = workload.events++;
    const shared = this.#reader?.read(operation, workload.remote.world.now);
    const finish = (result: Result): void => {
      const logged = { client: this.#id, operation, result, began, ended: workload.events++, replaces: known.writes };
      log.push({ ...logged, isFromSharedMemory: shared !== undefined });
      if (result.kind !== 'failed') workload.remote.world.completed();
      if (result.kind === 'read') {
        const seen = result.values.map((value) => Number(value.slice(1)));
        const value = (result.values[0] as string | undefined) ?? null;
        this.#known.set(key, {
          context: result.context,
          value,
          writes: hasSiblings ? seen : [...known.writes, ...seen],
        });
      } else if (!hasSiblings && isAcknowledged(logged)) {
        this.#known.set(key, { ...known, writes: [...known.writes, began] });
      }
      done(result);
    };
    if (shared === undefined) this.#client.submit(operation, finish);
    else finish(shared);
  }

  #draw(): Logged['operation'] {
    const { remote, families, losesData, ring, events } = this.#workload;
    const { world } = remote;
    const [prefix, level] = remote.pick('key family', families);
    const newest = Math.floor(world.now / KEY_TICKS);
    const age = world.choose('old key', 3) === 2 ? world.choose('key age', Math.min(newest, 4) + 1) : 0;
    const key = `${prefix}${newest - age}`;
    const kind = remote.pick('operation', ['get', 'put', 'get', 'put', 'get', 'delete'] as const);
    if (kind === 'get') return { kind, key, level };
    // A value names its put by the put's `began`.
    const value = `v${events}`;
    const { context = null, value: expected = null } = this.#known.get(key) ?? {};
    if (level === 'strong' && world.choose('compare', 2) === 1)
      return { kind: 'compare-and-set', key, level, expected, value };
    const quorums = [{}, { w: 1 }, { n: 1, w: 1 }, { w: ring.layout.n }];
    const quorum = level === 'eventual' && !losesData ? remote.pick('quorum', quorums) : {};
    const mayDelete = !prefix.startsWith(REGISTER) && (ring.layout.conflicts !== 'siblings' || context !== null);
    if (kind === 'delete' && mayDelete) return { kind, key, level, context, ...quorum };
    const expires = prefix === EXPIRING && ring.layout.conflicts === 'last-writer';
    const ttl = expires ? { ttl: remote.pick('time to live', [DAY_TICKS, 5, SHORT_TTL_MAX]) } : {};
    return { kind: 'put', key, level, value, context, ...quorum, ...ttl };
  }
}
