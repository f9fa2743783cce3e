/**
 * Concurrent handlers and readers use items and event logs, on a store that is slow and fails. The state names a
 * snapshot of the reference, so every result is predictable even after a save with an unknown outcome.
 */
import { isDeepStrictEqual } from 'node:util';
import { type EntityContext, eventCursor, eventLog, followEvents, type SavedEvent } from '@troupe/entity';
import { selectRange } from '../model/durable/entity-reference.ts';
import { ITEM_KEYS, newRange } from '../model/durable/entity-scripts.ts';
import { REQUESTED } from '../model/durable/part.ts';
import { codeOf, collect } from '../model/run.ts';
import { CRASHED, type Harness, UNAVAILABLE, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

interface State {
  version: number;
}

interface Snapshot {
  readonly version: number;
  readonly items: Map<string, string>;
  /** All events since the last erase. */
  readonly events: SavedEvent<unknown>[];
}

interface History {
  readonly key: string;
  readonly commits: Snapshot[];
  readonly saves: Snapshot[];
  /** The number of the last call that has run, which shows their order. */
  lastCall: number;
  erasedBy: number;
  savedUpTo: number;
}

const BLANK: Snapshot = { version: 0, items: new Map(), events: [] };
const EXPIRED = 'TROUPE_ENTITY_CURSOR_EXPIRED';
const INTERRUPTIONS: readonly unknown[] = [
  ...[CRASHED, UNAVAILABLE, 'TROUPE_STOPPED'],
  ...['TROUPE_ENTITY_MOVED', 'TROUPE_ENTITY_OUTCOME_UNKNOWN'],
];
const latest = (snapshots: readonly Snapshot[]): Snapshot => snapshots.at(-1) as Snapshot;

export class Transactions implements Workload {
  readonly steps: number = 12;
  readonly operations: Workload['operations'] = {
    'concurrent calls': [4, () => this.#round('none')],
    'calls on a failing store': [1, () => this.#round('store')],
    'calls during a restart': [1, () => this.#round('restart')],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<State>;
  readonly #keep: number;
  readonly #snapshots = new Map([[0, BLANK]]);
  readonly #histories: History[] = ['a', 'b'].map((key) => {
    return { key, commits: [BLANK], saves: [BLANK], lastCall: 0, erasedBy: 0, savedUpTo: 0 };
  });
  #tolerated: readonly unknown[] = [];

  constructor(harness: Harness) {
    const { run, store } = (this.#harness = harness);
    const historyOf = (key: string): History | undefined => this.#histories.find((each) => each.key === key);

    this.#keep = run.pick('kept events', [2, 7, Infinity]);
    this.#entity = new Programmable<State>(harness, 'Ledger', {
      init: () => ({ version: 0 }),
      idle: run.pick('idle', [40, 20_000]),
      eventLog: eventLog({ keep: this.#keep }),
      hooks: { activated: (_state, { key }) => historyOf(key)?.commits.push(latest(historyOf(key)?.saves ?? [])) },
    });
    store.onSave = ({ key }) => {
      const [history, version] = [historyOf(key), this.#entity.saved(key)?.version];
      if (history === undefined) return;
      history.saves.push(this.#snapshots.get(version ?? 0) as Snapshot);
      history.savedUpTo = version ?? history.erasedBy;
    };
  }

  async verify(): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    for (const { key, saves } of this.#histories) {
      const [ref, { items, events, version }] = [this.#entity.ref(key), latest(saves)];
      const kept = events.slice(-this.#keep);
      const read = (after: string): Promise<unknown> =>
        harness.outcome(collect(followEvents(ref, { after, live: false })));
      run.expect('the stored items', (await store.items('Ledger', key)).length, items.size + kept.length);
      run.expect('whether there is a record', store.rows.has(`Ledger/${key}`), version > 0);
      const back = run.pick('back', [0, 1, 3, Infinity]);
      run.expect('the last events', await read(await eventCursor(ref, { back })), back ? kept.slice(-back) : []);
      const old = run.pick('snapshot', [...this.#snapshots.values()]).events.at(-1);
      if (old && !events.includes(old))
        run.expect('the events after a foreign cursor', await read(old.cursor), EXPIRED);
    }
  }

  async #round(fault: 'none' | 'store' | 'restart'): Promise<void> {
    const harness = this.#harness;
    const { run, store } = harness;
    const [calls, followers] = [[] as Promise<void>[], [] as (() => Promise<void>)[]];
    this.#tolerated = fault === 'none' ? [] : INTERRUPTIONS;
    store.latency = run.deal('latency', [0, 3, 8]);
    if (fault === 'store') store.failRandomly(10);
    for (let count = 0; count < 24; count++) {
      const history = run.pick('entity', this.#histories);
      const kind = run.deal('call', ['write', 'write', 'write', 'write', 'read', 'read', 'stream', 'follow']);
      if (kind !== 'follow') calls.push(kind === 'write' ? this.#write(history) : this.#read(history, kind));
      else if (fault !== 'restart') followers.push(this.#follow(history));
      if (run.oneIn(2, 'pause')) await harness.sleep(run.choose('pause', 12));
    }
    if (fault === 'restart') await harness.interrupt();
    await Promise.all(calls);
    [store.fault, store.latency] = [undefined, 0];
    await harness.sleep(fault === 'store' ? 2_500 : 200);
    for (const close of followers) await close();
  }

  async #write(history: History): Promise<void> {
    const { run } = this.#harness;
    const version = run.nextId();
    const ending = run.oneIn(4, 'special ending') ? run.deal('ending', ['throw', 'erase', 'erase']) : 'return';
    const reply = await this.#entity.write(history.key, async (state, ctx) => {
      this.#harness.compute();
      const before = latest(history.commits);
      const draft = { version, items: new Map(before.items), events: [...before.events] };
      run.expect(
        'the state and the order of calls',
        [state.version, history.lastCall < version],
        [before.version, true],
      );
      history.lastCall = state.version = version;
      // The previous handler's items may not be saved yet. If one read fails, the others can see later commits.
      const from = history.commits.length - 1;
      const since = (): Snapshot[] => history.commits.slice(from);
      if (run.oneIn(2, 'reads first'))
        await Promise.all(run.several(4, () => this.#query(ctx, since, run.oneIn(3, 'range'))));
      for (let count = run.choose('commands', 7); count > 0; count--) await this.#perform(draft, ctx);
      ctx.signal.throwIfAborted();
      this.#snapshots.set(version, draft);
      if (ending === 'throw') throw new Error(REQUESTED);
      history.commits.push(ending === 'erase' ? BLANK : draft);
      if (ending === 'erase') {
        history.erasedBy = version;
        ctx.erase();
      }
      return version;
    });
    if (this.#tolerated.includes(reply)) return;
    run.expect('the reply', reply, ending === 'throw' ? REQUESTED : version);
    if (reply === version) run.expect('whether an acknowledged change is saved', history.savedUpTo >= version, true);
  }

  async #perform(draft: Snapshot, ctx: EntityContext<State>): Promise<void> {
    const { run } = this.#harness;
    const [key, value] = [run.pick('item', ITEM_KEYS), `${run.nextId()}`];
    const kind = run.pick('command', ['put', 'put', 'put', 'delete', 'append', 'append', 'query']);
    if (kind === 'append') draft.events.push({ cursor: ctx.append(value), event: value });
    else if (kind === 'put') ctx.items.put(key, draft.items.set(key, value).get(key));
    else if (kind === 'delete') {
      draft.items.delete(key);
      ctx.items.delete(key);
    } else await this.#query(ctx, () => [draft], run.oneIn(2, 'range'));
  }

  /** The result must be that of one of the snapshots. */
  async #query(ctx: EntityContext<State>, candidates: () => readonly Snapshot[], isRange: boolean): Promise<void> {
    const { run } = this.#harness;
    const [key, range] = [run.pick('item', ITEM_KEYS), newRange(run)];
    const actual = await (isRange ? ctx.items.range(range) : ctx.items.get(key));
    const possible = candidates().map(({ items }) => (isRange ? selectRange(items, range) : items.get(key)));
    if (!ctx.signal.aborted && !possible.some((each) => isDeepStrictEqual(each, actual)))
      run.expect('the items', actual, possible.at(-1));
  }

  /** A read-only handler sees the finished handlers' items, and a stream only saved ones. */
  async #read({ key, commits, saves }: History, kind: 'read' | 'stream'): Promise<void> {
    const [harness, entity] = [this.#harness, this.#entity];
    const snapshots = kind === 'read' ? commits : saves;
    const code = async ({ version }: State, ctx: EntityContext<State>): Promise<unknown> => {
      if (kind === 'read') harness.compute();
      // A commit follows its handler by a few microtasks, and the answer to a save takes time.
      const recent = snapshots.slice(-2).map((each) => each.version);
      harness.run.expect(`whether a ${kind} has a recent state`, recent.includes(version), true);
      for (let count = 0; count < 3; count++) {
        const from = Math.max(0, snapshots.length - 2);
        // A stream's range can span several saves.
        const isRange = count > 0 && (kind === 'read' || harness.tiny('collection.fetchMax') === undefined);
        await this.#query(ctx, () => snapshots.slice(from), isRange);
      }
      return [];
    };
    const reply = await (kind === 'read'
      ? entity.read(key, code)
      : harness.outcome(collect(entity.ref(key).stream.values(entity.payload(code)))));
    if (!this.#tolerated.includes(reply)) harness.run.expect(`the result of a ${kind}`, reply, []);
  }

  /** Starts a reader of the log. The returned function checks that it has caught up, and closes it. */
  #follow({ key, saves }: History): () => Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const from = Math.max(0, saves.length - 2);
    const earlier = saves[from]?.events.slice(-4) ?? [];
    let last = run.pick('cursor', [undefined, undefined, ...earlier]);
    let hasEnded = false;
    const reader = followEvents(this.#entity.ref(key), { after: last?.cursor });
    const read = async (): Promise<void> => {
      for await (const event of reader) {
        const next = saves.slice(from).flatMap(({ events }) => {
          if (last === undefined) return [events[0], events.slice(-this.#keep)[0]];
          return events.includes(last) ? [events[events.indexOf(last) + 1]] : [];
        });
        last = next.find((each) => each?.event === event.event);
        run.expect('the next saved event', event, last);
        if (harness.store.latency > 0 && run.oneIn(3, 'slow reader')) await harness.sleep(20);
      }
    };
    const hasGap = ({ events }: Snapshot): boolean =>
      last === undefined ? events.length > this.#keep : !events.slice(-this.#keep - 1).includes(last);
    const reading = read().catch((error: unknown) => {
      hasEnded = true;
      run.expect('the end of a reader', [codeOf(error), saves.slice(from).some(hasGap)], [EXPIRED, true]);
    });
    return async () => {
      if (!hasEnded) run.expect('the last event of a reader', last, latest(saves).events.at(-1));
      await Promise.all([reader.return?.(), reading]);
    };
  }
}
