/**
 * Two caches across processes: a small one that evicts, and one with near caches. Under faults an entry may be lost, but
 * never come back. After the faults, nothing may be lost except by expiry or eviction.
 */
import * as cache from '@troupe/cache';
import { CallHistory } from '../call-history.ts';
import { idOf, keyFor, valueFor } from '../values.ts';
import { type Caller, type Client, defineWorkload, firstWrong, type Result, THREE } from '../workload.ts';
import { lossyCache } from './cache-model.ts';

const ENTRIES_MAX = 45;
const TTL = 150;
const NEAR_TTL = 600;
/** The simulated clocks drift, so a duration on one of them may be this much longer. */
const DRIFT = 1.1;

interface Caches {
  readonly small: cache.CacheHandle<string | number>;
  readonly near: cache.CacheHandle<number>;
}
type CacheCaller = Caller<Caches>;

interface Read {
  readonly key: string;
  readonly found: number | null;
  readonly startedAt: number;
}

class CacheHistory extends CallHistory {
  /** When each acknowledged value with a TTL had been stored, at the latest. */
  readonly expiring = new Map<number, number>();
  readonly reads: Read[] = [];
  /** The acknowledged writes of the near cache, in order. Each key has one writer. */
  readonly nearWrites: { readonly key: string; readonly id: number; readonly completedAt: number }[] = [];
  readonly nearReads: Read[] = [];
  readonly storedRevokedLoads: string[] = [];
  /** The results of the steps after the faults that differ from the expected ones, by promise. */
  readonly wrong = new Map<string, string>();

  expect(promise: string, actual: unknown, expected: unknown): void {
    const [got, wanted] = [JSON.stringify(actual), JSON.stringify(expected)];
    if (got !== wanted) this.wrong.set(promise, `expected ${wanted}, got ${got}`);
  }
}

const operations = {
  get: async ({ handle, options, settings }: CacheCaller, key: string) => {
    const value = await handle.small.get(key, options);
    return typeof value === 'number' ? value : idOf(value, settings);
  },
  has: ({ handle, options }: CacheCaller, key: string) => handle.small.has(key, options),
  set: ({ handle, options, settings }: CacheCaller, [key, id, ttl]: [string, number, number | null]) =>
    handle.small.set(key, valueFor(id, settings), { ...options, ttl: ttl ?? Infinity }).then(() => null),
  add: ({ handle, options, settings }: CacheCaller, [key, id]: [string, number]) =>
    handle.small.setIfAbsent(key, valueFor(id, settings), options),
  increment: ({ handle, options }: CacheCaller, [key, by, requestId]: [string, number, string?]) =>
    handle.small.increment(key, by, { ...options, ...(requestId && { requestId }) }),
  delete: ({ handle, options }: CacheCaller, key: string) => handle.small.delete(key, options).then(() => null),
  invalidate: ({ handle, options }: CacheCaller, key: string) =>
    handle.small.invalidateAll(key, options).then(() => null),
  /** Deletes a key while it is being loaded, and returns whether the loaded value was cached. */
  async revokeLoad({ handle: { small }, options }: CacheCaller, key: string) {
    await small.getOrLoad(key, () => small.delete(key, options).then(() => 'stale'), options);
    return await small.has(key, options);
  },
  /** Writes more keys than fit, and keeps reading the first. */
  async overflow({ handle: { small }, options }: CacheCaller, from: number) {
    await Promise.all([1, 2, 3, 4, 5].map((n) => small.set(`filler/${from + n}`, n, options)));
    return await small.get('hot', options);
  },
  entries: async ({ handle, options }: CacheCaller, _: null) => (await handle.small.stats(options)).entries,
  nearSet: ({ handle, options }: CacheCaller, [key, id]: [string, number]) => handle.near.set(key, id, options),
  nearGet: async ({ handle, options }: CacheCaller, key: string) => (await handle.near.get(key, options)) ?? null,
};

type CacheClient = Client<typeof operations>;

async function read(
  client: CacheClient,
  name: 'get' | 'nearGet',
  key: string,
  reads: Read[],
): Promise<Result<unknown>> {
  const startedAt = client.now;
  const result = await client.call(name, key);
  if (result.type === 'ok') reads.push({ key, found: result.value, startedAt });
  return result;
}

async function operate(client: CacheClient, history: CacheHistory): Promise<unknown> {
  const id = client.nextId();
  const key = keyFor(id, client.choose('key', 2));
  const counter = `counter/${keyFor(id, 0)}`;
  const record = (f: string, on: string, value: number, perform: () => Promise<Result<unknown>>) =>
    history.add(client.id, { f, key: on, value }, perform);
  const choice = client.choose('operation', 24);
  if (choice < 4) {
    const ttl = choice < 2 ? null : TTL;
    const { type } = await record('set', key, id, () => client.call('set', [key, id, ttl]));
    return type === 'ok' && ttl !== null && history.expiring.set(id, client.now);
  }
  if (choice < 10) return record('get', key, 0, () => read(client, 'get', key, history.reads));
  if (choice === 10) return record('has', key, 0, () => client.call('has', key));
  if (choice === 11) return record('add', key, id, () => client.call('add', [key, id]));
  if (choice === 12)
    return record('delete', key, 0, () => client.call(client.pick('by', ['delete', 'invalidate']), key));
  // Every increment of a counter adds another power of two, so one that applies twice shows.
  if (choice < 17)
    return record('increment', counter, 2 ** (id % 40), () => client.call('increment', [counter, 2 ** (id % 40)]));
  if (choice === 17) {
    const result = await client.call('revokeLoad', `load/${id}`);
    return result.type === 'ok' && result.value && history.storedRevokedLoads.push(`load/${id}`);
  }
  if (choice > 19) return read(client, 'nearGet', `near/${client.choose('writer', 2)}`, history.nearReads);
  const own = `near/${client.id}`;
  const { type } = await client.call('nearSet', [own, id]);
  return type === 'ok' && history.nearWrites.push({ key: own, id, completedAt: client.now });
}

const KEEPS = 'without faults, an entry stays until it expires';
const EVICTS = 'the least recently used entries are evicted beyond maxEntries';
const ONCE = 'a call with a request id applies once';

async function finish(client: CacheClient, history: CacheHistory): Promise<void> {
  // An old value must not return when the members have settled.
  for (const key of history.keys) await history.addFinal(client.id, { f: 'get', key }, () => client.until('get', key));
  const sums = [];
  for (const requestId of ['x', 'x', 'y']) sums.push(await client.until('increment', ['sum', 1, requestId]));
  history.expect(ONCE, sums, [1, 1, 2]);

  await client.until('set', ['hot', 1, null]);
  await client.until('set', ['cold', 2, null]);
  await client.until('set', ['brief', 3, TTL]);
  await client.sleep(2 * TTL);
  history.expect(KEEPS, [await client.until('get', 'cold'), await client.until('get', 'brief')], [2, null]);

  for (let from = 0; from < 3 * ENTRIES_MAX; from += 5) await client.until('overflow', from);
  const isBounded = (await client.until('entries', null)) <= ENTRIES_MAX;
  const present = [await client.until('has', 'hot'), await client.until('has', 'cold')];
  history.expect(EVICTS, { isBounded, present }, { isBounded: true, present: [true, false] });
  client.reach('entries expire and are evicted');
  await failOverAfterDeletes(client, history);
}

/** A deleted entry must not return when a replica becomes its primary. */
async function failOverAfterDeletes(client: CacheClient, history: CacheHistory): Promise<void> {
  const keys = [1, 2, 3, 4, 5, 6].map((number) => `deleted/${number}`);
  for (const key of keys) {
    await history.add(client.id, { f: 'set', key, value: 1 }, () => client.call('set', [key, 1, null]));
    await history.add(client.id, { f: 'delete', key }, () => client.call('delete', key));
  }
  await client.crash();
  for (const key of keys) await history.addFinal(client.id, { f: 'get', key }, () => client.until('get', key));
}

export const cacheWorkload = defineWorkload({
  name: 'cache',
  processes: THREE,
  async start(system, { storage: _storage, ...placement }): Promise<Caches> {
    const shared = { ...placement, quorumTimeout: 400 };
    const [small, near] = await Promise.all([
      cache.start<string | number>(system, { ...shared, name: 'small', maxEntries: ENTRIES_MAX }),
      cache.start<number>(system, { ...shared, name: 'near', n: 2, near: { ttl: NEAR_TTL } }),
    ]);
    return { small, near };
  },
  attach: async (ctx): Promise<Caches> => ({
    small: await cache.attach(ctx, { name: 'small' }),
    near: await cache.attach(ctx, { name: 'near' }),
  }),
  operations,
  history: () => new CacheHistory(),
  operate,
  finish,
  promises: {
    'calls are linearizable, except that entries may be lost': (history) => history.isLinearizable(lossyCache),
    'an expired entry is never returned': ({ reads, expiring }) =>
      firstWrong(reads, ({ found, startedAt }) => startedAt <= (expiring.get(found ?? -1) ?? Infinity) + DRIFT * TTL),
    'a near cache is stale for at most near.ttl': ({ nearReads, nearWrites }) =>
      firstWrong(nearReads, ({ key, found, startedAt }) => {
        const replacing = nearWrites.find((write) => write.key === key && write.id > (found ?? Infinity));
        // A write with an unknown outcome may apply after later ones.
        const wasAcknowledged = nearWrites.some(({ id }) => id === found);
        return !wasAcknowledged || startedAt <= (replacing?.completedAt ?? Infinity) + DRIFT * NEAR_TTL;
      }),
    'a revoked load is not stored': ({ storedRevokedLoads: [key] }) => key === undefined || `${key} was stored`,
    ...Object.fromEntries(
      [KEEPS, EVICTS, ONCE].map((name) => [name, ({ wrong }: CacheHistory) => wrong.get(name) ?? true]),
    ),
  },
  sometimes: ['entries expire and are evicted'],
});
