/** Compares the key-value store of Raft or Paxos with a map. */
import type { System } from '@troupe/actors';
import * as paxos from '@troupe/paxos/service';
import * as raft from '@troupe/raft/service';
import type { Placement } from '../../stack/workload.ts';
import { codeOf, collect, type Run, sortedEntries } from '../run.ts';
import { KEYS, newValue, type Subject } from './subject.ts';

const LIMITS = { answerMax: 3 };
const FULL = { level: 'full', resource: 'heap', used: 0, limit: 0 } as const;
/** The times in which members raise their memory alarm, and clear it. */
const ALARM_TICKS = { raise: 100, clear: 1_200 };
const LEASE = 24 * 3_600_000;

export const RaftMap = raft.defineRaft(import.meta, 'RaftMap', raft.keyValue(LIMITS), {
  raft: { snapshotEntries: 16, retainedEntries: 4, snapshotChunkBytes: 32 * 1024 },
});
export const PaxosMap = paxos.definePaxos(import.meta, 'PaxosMap', paxos.keyValue(LIMITS), {
  paxos: { snapshotSlots: 16 },
});

type Handle = raft.KeyValueHandle | paxos.KeyValueHandle;
type Store = raft.KeyValueStore | paxos.KeyValueStore;
type Entry = NonNullable<Awaited<ReturnType<Store['get']>>>;
type Change = Pick<Entry, 'key' | 'revision'> & { readonly kind: string; readonly value?: unknown };

export class KeyValueSubject implements Subject<Handle> {
  readonly replacement: Subject['replacement'];
  readonly changesMembers: boolean;
  readonly toleratesLoss = true;
  readonly #run: Run;
  readonly #isRaft: boolean;
  readonly #entries = new Map<string, Entry>();
  #revision = 0;
  #isFull = false;
  #isRestored = false;
  #lease: number | undefined;

  constructor(run: Run) {
    this.#run = run;
    this.#isRaft = this.changesMembers = !run.oneIn(4, 'Paxos');
    this.replacement = this.#isRaft ? 'join' : 'none';
  }

  start(system: System, placement: Placement): Promise<Handle> {
    // A simulated host has no memory gauge.
    Object.assign(system.kernel.host, { memory: () => (this.#isFull ? FULL : undefined) });
    return this.#isRaft
      ? raft.start(system, { machine: RaftMap, ...placement })
      : paxos.start(system, { machine: PaxosMap, ...placement });
  }

  onRestore(): void {
    this.#isRestored = true;
  }

  async operate(handle: Handle): Promise<void> {
    using store = this.#open(handle);
    const operations = [
      this.#writeAll,
      this.#writeAll,
      this.#writeAll,
      this.#range,
      this.#transact,
      this.#deleteRange,
      this.#changeLease,
      this.#putInvalid,
    ];
    await this.#run.pick('operation', operations).call(this, store);
  }

  async verify(handle: Handle, members: readonly string[]): Promise<void> {
    using store = this.#open(handle);
    const run = this.#run;
    const { revision } = await store.range({ limit: 1 });
    run.expect('the change of the revision', Math.sign(revision - this.#revision), Number(this.#isRestored));
    [this.#revision, this.#isRestored] = [revision, false];
    run.expect(
      'the entries',
      await Promise.all(KEYS.map((key) => store.get(key))),
      KEYS.map((key) => this.#entries.get(key) ?? null),
    );
    if (run.oneIn(6, 'out of memory')) await this.#exhaustMemory(store);
    const [comparison] = await handle.compareReplicas();
    run.expect(`the matching replicas in ${JSON.stringify(comparison)}`, comparison?.matching.toSorted(), members);
  }

  #open(handle: Handle): Store {
    return this.#isRaft ? new raft.KeyValueStore(handle as never) : new paxos.KeyValueStore(handle as never);
  }

  /** Writes several keys concurrently, under a watch. */
  async #writeAll(store: Store): Promise<void> {
    const [run, after, controller] = [this.#run, this.#revision, new AbortController()];
    const [prefix, seen] = [run.pick('prefix', ['', 'a']), [] as Change[]];
    const watching =
      run.oneIn(2, 'watch') && collect<Change>(store.watch({ after, prefix, signal: controller.signal }), seen);
    const keys = new Set(run.several(16, () => run.pick('key', KEYS)));
    const changes = (await Promise.all(keys.values().map((key) => this.#write(store, key))))
      .flat()
      .sort((a, b) => a.revision - b.revision);
    run.expect(
      'the revisions',
      changes.map(({ revision }) => revision),
      changes.map(() => ++this.#revision),
    );
    if (watching === false) return;
    const expected = changes.filter(({ key }) => key.startsWith(prefix));
    while (seen.length < expected.length) await run.world.sleep(20);
    controller.abort();
    run.expect('a watch', await watching, expected);
  }

  async #write(store: Store, key: string): Promise<Change[]> {
    const [run, old] = [this.#run, this.#entries.get(key) ?? null];
    const [value, lease] = [
      run.oneIn(4, 'delete') ? undefined : newValue(run),
      run.pick('lease', [null, this.#lease ?? null]),
    ];
    const wrong = run.pick('wrong', [{ value: 'other' }, { revision: this.#revision + 1 }]);
    const expected = run.pick('condition', [
      undefined,
      undefined,
      wrong,
      { revision: old?.revision ?? 0 },
      old ? { value: old.value } : wrong,
    ]);
    let revision: number | null;
    if (expected === undefined)
      revision = await (value === undefined ? store.delete(key) : store.put(key, value, { lease }));
    else {
      const result = await (value === undefined
        ? store.compareAndDelete(key, expected)
        : store.compareAndSet(key, expected, value, { lease }));
      run.expect('the compared entry', result.found, old);
      ({ revision } = result);
    }
    run.expect(
      'whether a write has no effect',
      revision === null,
      expected === wrong || (value === undefined && old === null),
    );
    if (revision === null) return [];
    if (value === undefined) this.#entries.delete(key);
    else this.#entries.set(key, { key, value, revision, lease });
    return [value === undefined ? { kind: 'delete', key, revision } : { kind: 'put', key, value, revision }];
  }

  async #transact(store: Store): Promise<void> {
    const run = this.#run;
    const key = run.pick('compared key', KEYS);
    const actual = this.#entries.get(key)?.revision ?? 0;
    const revision = Math.max(0, actual + run.pick('compared revision', [0, -1, 1]));
    const operator = run.pick('operator', ['=', '!=', '<', '>'] as const);
    const succeeded = {
      '=': actual === revision,
      '!=': actual !== revision,
      '<': actual < revision,
      '>': actual > revision,
    }[operator];
    const [success = [], failure = []] = [0, 1].map(() =>
      [...new Set(run.several(4, () => run.pick('key', KEYS)))].flatMap((key): raft.KeyValueOperation[] => [
        run.oneIn(3, 'delete') ? { kind: 'delete', key } : { kind: 'put', key, value: newValue(run) },
        { kind: 'get', key },
      ]),
    );
    const outcome = await store.transaction({ conditions: [{ key, revision, operator }], success, failure });
    const results = (succeeded ? success : failure).map((operation) => {
      const { key } = operation;
      if (operation.kind === 'get') return this.#entries.get(key) ?? null;
      if (operation.kind === 'delete') return this.#entries.delete(key) ? ++this.#revision : null;
      this.#entries.set(key, { key, value: operation.value, revision: ++this.#revision, lease: null });
      return this.#revision;
    });
    run.expect('a transaction', outcome, { succeeded, revision: this.#revision, results });
  }

  async #deleteRange(store: Store): Promise<void> {
    const [from = '', to = ''] = [0, 1].map(() => this.#run.pick('bound', KEYS));
    const keys = [...this.#entries.keys()].filter((key) => key >= from && key < to);
    this.#run.expect('the number of deleted keys', await store.deleteRange({ from, to }), keys.length);
    for (const key of keys) this.#entries.delete(key);
    this.#revision += keys.length;
  }

  /** Members without memory reject only the writes that add data. */
  async #exhaustMemory(store: Store): Promise<void> {
    const run = this.#run;
    this.#isFull = true;
    await run.world.sleep(ALARM_TICKS.raise);
    await store.delete('absent');
    await run.world.sleep(ALARM_TICKS.raise);
    const calls = [
      store.put('new', 0),
      store.transaction({ success: [{ kind: 'put', key: 'new', value: 0 }] }),
      store.delete('absent'),
    ];
    const results = await Promise.all(calls.map((call) => call.catch(codeOf)));
    const full = 'TROUPE_SERVICE_MEMORY_FULL';
    run.expect('a put, a transaction and a delete without memory', results, [full, full, null]);
    this.#isFull = false;
    await run.world.sleep(ALARM_TICKS.clear);
  }

  async #range(store: Store): Promise<void> {
    const run = this.#run;
    const [prefix = '', from = '', to] = [0, 1, 2].map(() =>
      run.oneIn(2, 'bound') ? run.pick('key', KEYS) : undefined,
    );
    const found = sortedEntries(this.#entries).filter(
      ([key]) => key.startsWith(prefix) && key >= from && key < (to ?? '\uffff'),
    );
    const { entries, next } = await store.range({ prefix, from, ...(to && { to }) });
    run.expect(
      'a range',
      [entries, next],
      [found.slice(0, LIMITS.answerMax).map(([, entry]) => entry), found[LIMITS.answerMax]?.[0] ?? null],
    );
  }

  async #changeLease(store: Store): Promise<void> {
    const lease = this.#lease;
    this.#lease = await store.grantLease(LEASE);
    if (lease === undefined) return;
    await store.renewLease(lease);
    await store.revokeLease(lease);
    for (const [key, entry] of this.#entries) if (entry.lease === lease && this.#entries.delete(key)) this.#revision++;
    this.#run.expect(
      'the renewal of a revoked lease',
      await store.renewLease(lease).catch(({ data }) => data.reason),
      'unknown-lease',
    );
  }

  /** A rejected call has no effect, and does not disturb the others in its batch. */
  async #putInvalid(store: Store): Promise<void> {
    const calls = [
      store.put('a', { nested: [() => {}] }),
      store.put('a', new (class Instance {})()),
      store.put('.'.repeat(2_000), 0),
      store.put('a', 0, { signal: AbortSignal.abort() }),
      store.range({ limit: -1 }),
      store.watch({ after: this.#revision + 100 }).next(),
    ].map((call) => call.catch(({ code }) => code.split('_')[2]));
    await this.#writeAll(store);
    this.#run.expect('the errors', await Promise.all(calls), [
      'COMMAND',
      'COMMAND',
      'REFUSED',
      'CANCELLED',
      'REFUSED',
      'COMPACTED',
    ]);
  }
}
