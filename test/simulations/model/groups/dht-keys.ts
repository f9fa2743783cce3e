/** Compares a DHT with a map. With strict quorums and one call at a time for each key, every level reads the last write. */
import * as dht from '@troupe/dht/service';
import { type ClientOwner, clientHost } from '@troupe/service-kit';
import { codeOf, type Run } from '../run.ts';
import { KEYS, newValue } from './subject.ts';

export type Conflicts = 'last-writer' | 'siblings' | 'counter';

export const STRONG = 'strong/';
export const isStrong = (key: string): boolean => key.startsWith(STRONG);
export const PLAIN_KEYS: readonly string[] = [...KEYS, ...Array.from({ length: 16 }, (_, index) => `k${index}`)];

const LEVELS = ['eventual', 'read-your-writes', 'monotonic-reads', 'causal'] as const;
const TTL = { short: 40, long: 24 * 3_600_000 };

export class KeyModel {
  /** The siblings of each key that exists. A counter is stored as its total. */
  values = new Map<string, readonly unknown[]>();
  /** The keys in use. */
  all: readonly string[] = [...PLAIN_KEYS, ...KEYS.slice(-4).map((key) => STRONG + key)];
  readonly #run: Run;
  readonly #conflicts: Conflicts;

  constructor(run: Run, conflicts: Conflicts) {
    this.#run = run;
    this.#conflicts = conflicts;
  }

  get startOptions(): dht.StartOptions {
    const conflicts = this.#conflicts === 'counter' ? (dht.pnCounter.merge as dht.Merge<unknown>) : this.#conflicts;
    return { conflicts, sloppy: false, strongPrefixes: [STRONG], partitions: 8 };
  }

  get attachOptions(): dht.AttachOptions<unknown> {
    return this.#conflicts === 'counter' ? { merge: dht.pnCounter.merge as dht.Merge<unknown> } : {};
  }

  /** The keys that the members hold, sorted. */
  get listed(): string[] {
    return [...this.values.keys()].filter((key) => !isStrong(key)).sort();
  }

  forget(isLost: (key: string) => boolean): void {
    this.values = new Map([...this.values].filter(([key]) => !isLost(key)));
  }

  /** Writes some keys concurrently, and reads them. */
  async operate(store: dht.DhtHandle, owner: ClientOwner, keys: readonly string[] = this.#someKeys()): Promise<void> {
    const write = (key: string) => (isStrong(key) ? this.#writeStrong(store, key) : this.#write(store, owner, key));
    await Promise.all(keys.map(write));
    await Promise.all(keys.map((key) => this.#read(store, key)));
  }

  async verify(store: dht.DhtHandle): Promise<void> {
    await Promise.all(this.all.map((key) => this.#read(store, key)));
    await this.list(store);
  }

  /** @param hasRaft whether the Raft group serves, which a prefix that covers strong keys needs */
  async list(store: dht.DhtHandle, hasRaft = this.all.some(isStrong)): Promise<void> {
    const run = this.#run;
    const prefixes = hasRaft ? ['', 'a', 'k1', STRONG] : ['a', 'k', 'k1'];
    const [prefix, limit] = [run.pick('prefix', prefixes), run.pick('limit', [1_000, 4])];
    const expected = [...this.values.keys()].filter((key) => key.startsWith(prefix)).sort();
    if (run.oneIn(2, 'keys')) return run.expect('the keys', await store.keys(prefix), expected);
    const pages = [await store.scan({ prefix, limit })];
    for (const { cursor } of pages) if (cursor !== undefined) pages.push(await store.scan({ prefix, limit, cursor }));
    run.expect('a scan', pages.flatMap(({ keys }) => keys.slice(0, limit)).sort(), expected);
  }

  /** Returns the versions that replicas lack. Tombstones are left out, because a purge may be in progress. */
  async differences(store: dht.DhtHandle): Promise<dht.ReplicaReport['samples']> {
    return (await store.check()).samples.filter(({ key }) => this.values.has(key));
  }

  #someKeys(): string[] {
    const run = this.#run;
    return [...new Set(run.several(run.pick('batch', [2, 4, 24]), () => run.pick('key', this.all)))];
  }

  #set(key: string, ...values: unknown[]): void {
    if (values[0] === undefined) this.values.delete(key);
    else this.values.set(key, values);
  }

  #options(key: string): dht.OperationOptions | undefined {
    const run = this.#run;
    if (run.oneIn(2, 'default options')) return undefined;
    const level = isStrong(key) ? 'strong' : run.pick('level', LEVELS);
    return run.oneIn(4, 'timeout') ? { level, timeout: 60_000 } : { level };
  }

  async #read(store: dht.DhtHandle, key: string): Promise<void> {
    const [run, values, options] = [this.#run, this.values.get(key) ?? [], this.#options(key)];
    const reading = run.oneIn(4, 'getMany')
      ? store.getMany([key], options).then(([only]) => only)
      : store.get(key, options);
    const value = await reading.catch(codeOf);
    if (this.#conflicts === 'counter' && !isStrong(key) && typeof value !== 'string') {
      const found = [value !== undefined, dht.pnCounter.value(value as dht.PnCounter)];
      return run.expect(`the counter ${key}`, found, [values.length > 0, values[0] ?? 0]);
    }
    run.expect(`the key ${key}`, value, values.length > 1 ? 'TROUPE_DHT_CONFLICT' : values[0]);
    if (values.length > 1 || run.oneIn(8, 'read'))
      run.expect(`the siblings of ${key}`, new Set((await store.read(key)).values), new Set(values));
  }

  async #write(store: dht.DhtHandle, owner: ClientOwner, key: string): Promise<void> {
    const [run, options] = [this.#run, this.#options(key)];
    const canUpdate = this.#conflicts !== 'last-writer' && (this.values.get(key)?.length ?? 0) <= 1;
    if (run.oneIn(5, 'delete')) {
      this.#set(key);
      await (canUpdate && run.oneIn(2, 'by update') ? store.update(key, () => undefined) : store.delete(key, options));
    } else if (this.#conflicts === 'counter') await this.#count(store, key);
    else if (this.#conflicts === 'siblings') {
      const [{ context }, values] = [await store.read(key), run.several(2, () => newValue(run))];
      this.#set(key, ...values);
      if (canUpdate && run.oneIn(2, 'by update')) await store.update(key, () => values[0]);
      else await store.put(key, values[0], { context });
      if (values.length > 1) await store.put(key, values[1], run.oneIn(2, 'blind') ? options : { context });
    } else {
      const [value, ttl] = [newValue(run), run.oneIn(8, 'expires') && run.pick('ttl', [TTL.long, TTL.short])];
      this.#set(key, ttl === TTL.short ? undefined : value);
      await store.put(key, value, ttl ? { ...options, ttl } : options);
      if (ttl === TTL.short) await clientHost(owner).sleep(ttl);
    }
  }

  async #count(store: dht.DhtHandle, key: string): Promise<void> {
    const run = this.#run;
    const amounts = run.several(3, () => run.choose('amount', 9) - 4);
    const method = run.pick('method', ['update', 'update', 'merge', 'replace']);
    const base = method === 'replace' ? 0 : Number(this.values.get(key)?.[0] ?? 0);
    this.#set(
      key,
      amounts.reduce((a, b) => a + b, base),
    );
    const options = method === 'replace' ? { context: (await store.read(key)).context } : undefined;
    const add = (amount: number): Promise<unknown> =>
      method === 'update'
        ? store.update(key, (old, writer) => dht.pnCounter.add(old as dht.PnCounter, writer, amount))
        : store.put(key, dht.pnCounter.add(undefined, `${run.nextId()}`, amount), options);
    // The third call starts when the first has ended, and the second has not.
    const calls = amounts.slice(0, 2).map(add);
    await Promise.all([...calls, ...amounts.slice(2).map((amount) => calls[0]?.then(() => add(amount)))]);
    run.expect(`the versions of ${key}`, (await store.read(key)).values.length, options ? amounts.length : 1);
  }

  async #writeStrong(store: dht.DhtHandle, key: string): Promise<void> {
    const [run, [old] = []] = [this.#run, this.values.get(key)];
    const value = run.oneIn(5, 'delete') ? undefined : newValue(run);
    const method = run.deal('strong method', ['put', 'update', 'compareAndSet', 'compareAndSet', 'mismatch']);
    if (method === 'mismatch') {
      const other = old !== undefined && run.oneIn(3, 'absent') ? undefined : newValue(run);
      return run.expect('a compare-and-set of another value', await store.compareAndSet(key, other, value), false);
    }
    this.#set(key, value);
    if (method === 'put') await (value === undefined ? store.delete(key) : store.put(key, value));
    else if (method === 'update') run.expect('an update', await store.update(key, () => value), value);
    else run.expect('a compare-and-set', await store.compareAndSet(key, reordered(old), value), true);
  }
}

/** Returns an equal value, which has another encoding if it is a plain object. */
const reordered = (value: unknown): unknown =>
  value?.constructor === Object ? Object.fromEntries(Object.entries(value).reverse()) : value;
