/** Compares a DHT with a map. With strict quorums and one call at a time for each key, every level reads the last write. */
import type { System } from '@troupe/actors';
import * as dht from '@troupe/dht/service';
import type { Placement } from '../../stack/workload.ts';
import { codeOf, type Run } from '../run.ts';
import { KEYS, newValue, type Subject } from './subject.ts';

const STRONG = 'strong/';
const ALL_KEYS = [
  ...KEYS,
  ...Array.from({ length: 24 }, (_, index) => `k${index}`),
  ...KEYS.map((key) => STRONG + key),
];
const LEVELS = ['eventual', 'read-your-writes', 'monotonic-reads', 'causal'] as const;
const TTL = { short: 100, long: 24 * 3_600_000 };

export class DhtSubject implements Subject<dht.DhtStore> {
  readonly replacement = 'refill';
  readonly changesMembers = true;
  readonly toleratesLoss = true;
  readonly #run: Run;
  readonly #conflicts: 'last-writer' | 'siblings' | 'counter';
  readonly #rebalance: dht.RebalanceOptions | false;
  /** The siblings of each key. A counter is stored as its total. */
  readonly #values = new Map<string, readonly unknown[]>();

  constructor(run: Run) {
    this.#run = run;
    this.#conflicts = run.pick('conflicts', ['last-writer', 'last-writer', 'last-writer', 'siblings', 'counter']);
    this.#rebalance = run.pick('rebalance', [{}, false, { concurrency: 1, chunkBytes: 200, bytesPerSecond: 2e6 }]);
  }

  foldersOf(member: string): string[] {
    return [`members/${member}`, `raft/${member}`];
  }

  start(system: System, placement: Placement): Promise<dht.DhtStore> {
    const conflicts = this.#conflicts === 'counter' ? (dht.pnCounter.merge as dht.Merge<unknown>) : this.#conflicts;
    return dht.start(system, {
      ...placement,
      conflicts,
      sloppy: false,
      strongPrefixes: [STRONG],
      partitions: 8,
      rebalance: this.#rebalance,
    });
  }

  recover(system: System, placement: Placement, survivor: string): Promise<dht.DhtStore> {
    return this.start(system, {
      ...placement,
      ...(placement.processes ? { recoverFrom: survivor } : { acceptDataLoss: true }),
    });
  }

  async operate(store: dht.DhtStore): Promise<void> {
    const run = this.#run;
    const keys = [...new Set(run.several(run.pick('batch', [1, 4, 24]), () => run.pick('key', ALL_KEYS)))];
    await Promise.all(
      keys.map((key) => (key.startsWith(STRONG) ? this.#writeStrong(store, key) : this.#write(store, key))),
    );
    await Promise.all([...keys, run.pick('key', ALL_KEYS)].map((key) => this.#read(store, key)));
    if (run.oneIn(8, 'invalid')) await this.#callInvalid(store);
  }

  async verify(store: dht.DhtStore): Promise<void> {
    const run = this.#run;
    await Promise.all(ALL_KEYS.map((key) => this.#read(store, key)));
    const [prefix, limit] = [run.pick('prefix', ['', 'a', 'k1']), run.pick('limit', [1_000, 4])];
    const expected = ALL_KEYS.filter(
      (key) => key.startsWith(prefix) && !key.startsWith(STRONG) && this.#values.get(key)?.length,
    ).sort();
    if (run.oneIn(2, 'scan')) {
      const pages = [await store.scan({ prefix, limit })];
      for (const { cursor } of pages) if (cursor !== undefined) pages.push(await store.scan({ prefix, limit, cursor }));
      run.expect('a scan', pages.flatMap(({ keys }) => keys.slice(0, limit)).sort(), expected);
    } else run.expect('the keys', await store.keys(prefix), expected);
    await store.rebalanced();
  }

  #options(key: string): dht.OperationOptions | undefined {
    const run = this.#run;
    return key.startsWith(STRONG) || run.oneIn(2, 'default level') ? undefined : { level: run.pick('level', LEVELS) };
  }

  async #read(store: dht.DhtStore, key: string): Promise<void> {
    const [run, values] = [this.#run, this.#values.get(key) ?? []];
    const value = await store.get(key, this.#options(key)).catch(codeOf);
    const isCounter = this.#conflicts === 'counter' && !key.startsWith(STRONG) && value !== undefined;
    run.expect(
      `the key ${key}`,
      isCounter ? dht.pnCounter.value(value as dht.PnCounter) : value,
      values.length > 1 ? 'TROUPE_DHT_CONFLICT' : values[0],
    );
    if (values.length > 1)
      run.expect(`the siblings of ${key}`, new Set((await store.read(key)).values), new Set(values));
  }

  async #write(store: dht.DhtStore, key: string): Promise<void> {
    const [run, options] = [this.#run, this.#options(key)];
    if (run.oneIn(5, 'delete')) {
      this.#values.delete(key);
      await store.delete(key, options);
    } else if (this.#conflicts === 'counter') {
      const amounts = run.several(3, () => run.choose('amount', 9) - 4);
      this.#values.set(key, [amounts.reduce((a, b) => a + b, Number(this.#values.get(key)?.[0] ?? 0))]);
      await Promise.all(
        amounts.map((amount) =>
          store.update(key, (old, writer) => dht.pnCounter.add(old as dht.PnCounter, writer, amount)),
        ),
      );
    } else if (this.#conflicts === 'siblings') {
      const [{ context }, values] = [await store.read(key), run.several(2, () => newValue(run))];
      this.#values.set(key, values);
      for (const value of values) await store.put(key, value, { context: context ?? [] });
    } else {
      const [value, ttl] = [newValue(run), run.oneIn(8, 'expires') && run.pick('ttl', [TTL.long, TTL.short])];
      this.#values.set(key, ttl === TTL.short ? [] : [value]);
      await store.put(key, value, ttl ? { ...options, ttl } : options);
      if (ttl === TTL.short) await run.world.sleep(2 * ttl);
    }
  }

  async #writeStrong(store: dht.DhtStore, key: string): Promise<void> {
    const [run, [old] = []] = [this.#run, this.#values.get(key)];
    const value = run.oneIn(5, 'delete') ? undefined : newValue(run);
    const method = run.pick('method', ['put', 'update', 'compareAndSet', 'mismatch']);
    if (method === 'mismatch') {
      const other = old !== undefined && run.oneIn(3, 'absent') ? undefined : newValue(run);
      return run.expect('a compare-and-set of another value', await store.compareAndSet(key, other, value), false);
    }
    this.#values.set(key, value === undefined ? [] : [value]);
    if (method === 'put') await (value === undefined ? store.delete(key) : store.put(key, value));
    else if (method === 'update') run.expect('an update', await store.update(key, () => value), value);
    else run.expect('a compare-and-set', await store.compareAndSet(key, old, value), true);
  }

  /** A later read shows whether a rejected call had an effect. */
  async #callInvalid(store: dht.DhtStore): Promise<void> {
    const calls: (() => Promise<unknown>)[] = [
      () => store.put(`${STRONG}a`, 0, { level: 'eventual' }),
      () => store.put('a', 0, { level: 'strong' }),
      () => store.compareAndSet('a', undefined, 0),
      () => store.put(`${STRONG}a`, 0, { ttl: 1 }),
      () => store.put('a', 0, { ttl: -1 }),
      () => store.delete('a', { w: 9 }),
      () => store.get('a', { r: 0 }),
      () => store.get('.'.repeat(100_000)),
    ];
    for (const call of calls) this.#run.expect(`${call}`, await call().catch(({ kind }) => kind), 'invalid');
  }
}
