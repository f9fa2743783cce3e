/** The ranges, watches and leases of a `KeyValueStore`, whose group lags, fails, drops its history and is replaced. */
import type { TroupeError } from '@troupe/protocol';
import { type KeyRange, type KeyValueReplicas, KeyValueStore, pollAnswers } from '@troupe/replication';
import type { RequestOptions } from '@troupe/service-kit';
import { type KeyValueChange, type KeyValueQuery, keyValue } from '@troupe/state-machine';
import { ManualClock } from '../manual-clock.ts';
import { collect, type Run } from '../model/run.ts';
import { ERRORS, kindOf } from './model-group.ts';

const KEYS = ['', 'a', 'a\uffff', 'a\uffffb', 'ab', 'ac', 'b', '\uffff', '\uffff\uffff'];
const [POLL, TICK, HISTORY] = [50, 10, 12];
/** A generous bound for the time between two checks of the leases. */
const LEASE_POLL = 3_000;
const machine = keyValue({ answerMax: 2, changesMax: HISTORY });
const isIn = ({ prefix = '', from = '', to }: KeyRange, key: string): boolean =>
  key.startsWith(prefix) && key >= from && (to === undefined || key < to);

export class StoreEpisode {
  readonly #run: Run;
  readonly #clock: ManualClock;
  readonly #handle: KeyValueReplicas<RequestOptions>;
  readonly #store: KeyValueStore<KeyValueReplicas<RequestOptions>, RequestOptions>;
  #state = machine.create();
  #changes: KeyValueChange[] = [];
  #commits = 0;
  /** Whether watches read from a replica that has no data yet. */
  #isLagging = false;
  #failure: 'noLeader' | 'closed' | undefined;
  #lastTimeout: number | undefined;

  constructor(run: Run) {
    const clock = new ManualClock(run.choose);
    const sleep = (delay: number) => new Promise<void>((resolve) => clock.after(delay, resolve));
    const read = async (query: KeyValueQuery, { signal, timeout }: RequestOptions = {}) => {
      await sleep(0);
      if (query.kind === 'changes') this.#lastTimeout = timeout;
      if (query.kind === 'leases') run.expect('the options of a poll', timeout, LEASE_POLL);
      if (signal?.aborted) throw ERRORS.cancelled(signal);
      if (this.#isLagging && query.kind === 'changes') return machine.query(machine.create(), query);
      if (this.#failure) throw ERRORS.create(this.#failure, 'The group is unavailable.');
      return machine.query(this.#state, query);
    };
    [this.#run, this.#clock] = [run, clock];
    this.#handle = {
      scheduler: clock,
      tickMilliseconds: TICK,
      propose: async (command) =>
        machine.apply(this.#state, command, { index: ++this.#commits, time: clock.now() / TICK } as never),
      onClose: () => new DisposableStack(),
      read,
      follow: (query, options = {}) => pollAnswers({ sleep }, POLL, (request) => read(query(), request), options),
    };
    this.#store = new KeyValueStore(this.#handle, ERRORS, { timeout: LEASE_POLL });
  }

  async play(): Promise<void> {
    const run = this.#run;
    const operations = [this.#range, this.#watch, this.#watch, this.#watch, this.#lease, this.#follow, this.#misuse];
    for (let left = 14; left > 0; left--) {
      await this.#replace(2 + run.choose('changes', 5));
      await run.deal('store operation', operations).call(this);
    }
    if (run.deal('handle closes', [false, true])) this.#failure = 'closed';
    else this.#store[Symbol.dispose]();
    await this.#wait(LEASE_POLL);
    run.expect('the timers of a closed store', this.#clock.pendingTimers, 0);
  }

  #wait(delay: number): Promise<void> {
    return this.#clock.advanceAsync(delay, () => this.#run.world.sleep(0));
  }

  async #resultOf<T>(call: Promise<T>): Promise<T> {
    return (await Promise.all([call, this.#wait(0)]))[0];
  }

  #replace(changes: number): Promise<void> {
    [this.#state, this.#changes, this.#isLagging, this.#failure] = [machine.create(), [], false, undefined];
    return this.#write(changes);
  }

  async #write(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      const [key, value] = [this.#run.deal('key', KEYS), this.#run.nextId()];
      this.#changes.push({ kind: 'put', key, value, revision: await this.#store.put(key, value) });
    }
  }

  #newRange(): KeyRange {
    const bounds = ['prefix', 'from', 'to'].filter(() => this.#run.oneIn(2, 'bound'));
    return Object.fromEntries(bounds.map((bound) => [bound, this.#run.pick('key', KEYS)]));
  }

  async #range(): Promise<void> {
    await this.#write(2 * KEYS.length);
    for (const range of this.#run.several(16, () => this.#newRange())) {
      const { entries, next } = await this.#resultOf(this.#store.range(range));
      const expected = KEYS.filter((key) => isIn(range, key)).sort();
      this.#run.expect('a range', [entries.map(({ key }) => key), next], [expected.slice(0, 2), expected[2] ?? null]);
    }
  }

  async #watch(): Promise<void> {
    const [run, controller, { length }] = [this.#run, new AbortController(), this.#changes];
    const ending = run.deal('end of a watch', ['abort', 'outage', 'older store', 'other store', 'compaction']);
    const range = ending === 'compaction' || run.oneIn(2, 'all keys') ? {} : this.#newRange();
    const after = run.pick('after', [undefined, undefined, 0, 1, length]);
    const options = {
      ...range,
      ...(after !== undefined && { after }),
      signal: controller.signal,
      timeout: run.nextId(),
    };
    const seen: KeyValueChange[] = [];
    let end: unknown;
    collect(this.#store.watch(options), seen).then(
      () => (end = 'ended'),
      (error: TroupeError) => (end = [kindOf(error), error.data]),
    );
    await this.#wait(0);
    await this.#write(run.pick('changes', [0, 0, 1, 3, 6]));
    await this.#wait(POLL);
    const [expected, last] = [
      this.#changes.slice(after ?? length).filter(({ key }) => isIn(range, key)),
      this.#changes.length,
    ];
    run.expect('the changes after one poll', [seen, this.#lastTimeout], [expected, options.timeout]);
    this.#isLagging = run.oneIn(2, 'lagging');
    if (this.#isLagging && run.oneIn(2, 'no leader')) this.#failure = 'noLeader';
    await this.#wait(POLL);
    [this.#isLagging, this.#failure] = [false, ending === 'outage' ? 'noLeader' : undefined];
    if (ending === 'abort') controller.abort();
    if (ending === 'compaction') await this.#write(HISTORY + 1);
    const revision = ending === 'older store' ? run.pick('revision', [0, last - 1]) : last;
    if (ending.endsWith('store')) await this.#replace(revision);
    await this.#wait(POLL);
    const ends = {
      abort: 'ended',
      outage: ['noLeader', {}],
      'older store': ['compacted', { after: last, revision }],
      'other store': ['compacted', { after: last }],
      compaction: ['compacted', { after: last, oldest: last + 1 }],
    };
    run.expect(`a watch after: ${ending}`, [end, seen], [ends[ending], expected]);
  }

  /** `follow` yields only the answers that have changed. Nothing is yielded after an abort. */
  async #follow(): Promise<void> {
    const [run, controller] = [this.#run, new AbortController()];
    const { signal } = controller;
    const answers = collect(this.#handle.follow(() => ({ kind: 'get', key: '' }), { signal }));
    const watch = this.#store.watch({ after: 0, signal });
    await this.#resultOf(watch.next());
    const writes = run.several(4, () => run.choose('changes', 2));
    for (const count of writes) await this.#write(count).then(() => this.#wait(POLL));
    controller.abort();
    const rest = [watch, this.#store.watch({ signal })].map((each) => collect(each));
    await this.#wait(POLL);
    run.expect('the changed answers', (await answers).length, 1 + writes.filter(Boolean).length);
    run.expect('aborted watches', await Promise.all(rest), [[], []]);
  }

  /** A lease expires in an idle store, also after an outage. A store without leases commits nothing. */
  async #lease(): Promise<void> {
    const [run, store, commits] = [this.#run, this.#store, this.#commits];
    this.#failure = run.pick('failure', [undefined, 'noLeader']);
    await this.#wait(LEASE_POLL);
    this.#failure = undefined;
    run.expect('the commits of an idle store', this.#commits, commits);
    const time = run.pick('lease', [TICK, 1_500]);
    const lease = await store.grantLease(run.pick('type', [time, `${time}` as never]));
    await store.put('leased', 0, { lease });
    for (const [delay, expected] of [
      [time - TICK, lease],
      [LEASE_POLL + 2 * TICK, undefined],
    ]) {
      await this.#wait(delay as number);
      run.expect('the lease of a key', (await this.#resultOf(store.get('leased')))?.lease, expected);
    }
  }

  async #misuse(): Promise<void> {
    const [store, commits, unknown, invalid] = [this.#store, this.#commits, { ttl: 1 } as never, 'OPTION_INVALID'];
    const calls: (readonly [() => Promise<unknown>, string])[] = [
      [() => store.put('a', 0, unknown), invalid],
      [() => store.compareAndSet('a', { revision: 0 }, 0, unknown), invalid],
      [() => store.watch(unknown).next(), invalid],
      [() => collect(this.#handle.follow(() => ({ kind: 'leases' }), unknown)), invalid],
      [() => store.watch({ after: this.#changes.length + 1 }).next(), 'compacted'],
      [() => store.watch({ after: -1 }).next(), 'refused'],
      ...[0, -20, NaN, Infinity, '0', 'long', true].map(
        (time) => [() => store.grantLease(time as number), typeof time === 'number' ? 'refused' : invalid] as const,
      ),
    ];
    for (const [call, code] of this.#run.several(6, () => this.#run.deal('invalid call', calls)))
      this.#run.expect(`${call}`, [await this.#resultOf(call().catch(kindOf)), this.#commits], [code, commits]);
  }
}
