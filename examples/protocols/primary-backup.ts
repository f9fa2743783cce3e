/**
 * A linearizable register with a primary and backups. It works while a majority is up. When `swim` suspects the primary,
 * one instance of Paxos chooses the next view's primary and first value.
 *
 * @paper Lamport, Malkhi and Zhou: Vertical Paxos and primary-backup replication (2009)
 */
import { Refusal } from 'troupe';
import { defineProtocol, protocol } from 'troupe/compose';
import { swim } from 'troupe/membership';
import { singleDecreePaxos } from 'troupe/paxos';
import { keyed } from 'troupe/protocol';

export type Entry = { view: number; primary: string; count: number; value: unknown };
export type State = { entry: Entry; fence: number; suspects: Set<string> };

export const newer = (a: Entry, b: Entry): Entry =>
  b.view > a.view || (b.view === a.view && b.count > a.count) ? b : a;
const hasFailed = ({ entry, fence, suspects }: State): boolean => fence > entry.view || suspects.has(entry.primary);

export const primaryBackup = protocol({
  name: 'primary-backup',
  uses: { swim, paxos: keyed(singleDecreePaxos<Entry>()) },
  init: ({ nodes }): State => ({
    entry: { view: 0, primary: nodes[0] as string, count: 0, value: null },
    fence: 0,
    suspects: new Set(),
  }),
  reads: { get: (state) => state.entry },
  writes: {
    suspect: (state, id: string) => void state.suspects.add(id),
    trust: (state, id: string) => void state.suspects.delete(id),
    // The primary orders reads too, because only its backups can confirm that it is still the primary.
    order(state, change: { value?: unknown }, { self }) {
      if (state.entry.primary !== self || state.fence > state.entry.view) throw new Refusal('The primary has changed.');
      return (state.entry = { ...state.entry, ...change, count: state.entry.count + 1 });
    },
    store(state, entry: Entry) {
      if (entry.view < Math.max(state.fence, state.entry.view)) return false;
      state.entry = newer(state.entry, entry);
      return true;
    },
    // A member that is already fenced for a later view must still learn this one, or it would never propose the next.
    learn: (state, chosen: Entry) => void (state.entry = newer(state.entry, chosen)),
    fence(state, view: number) {
      state.fence = Math.max(state.fence, view);
      return state.entry;
    },
  },
  upon: {
    *swim({ local }, event) {
      if (event.kind !== 'member') return;
      const { id, status } = event.member;
      yield* status === 'suspect' || status === 'failed' ? local.suspect(id) : local.trust(id);
    },
    *order({ majority }, _, { result }) {
      yield* majority.store(result, { where: (isStored) => isStored });
    },
  },
  on: {
    *read({ until, at }) {
      const { primary } = yield* until((state) => !hasFailed(state) && state.entry);
      return (yield* at(primary).order({})).value;
    },
    *write({ until, at }, value: unknown) {
      const { primary } = yield* until((state) => !hasFailed(state) && state.entry);
      yield* at(primary).order({ value });
    },
  },
  timers: {
    // One run for each view: it announces the view, and waits for its end.
    view: {
      every: 1,
      *run({ local, send, others, until, majority, paxos, self }) {
        const entry = yield* local.get();
        send(others).store(entry);
        yield* until((state) => state.entry.view > entry.view || hasFailed(state));
        if ((yield* local.get()).view > entry.view) return;
        const view = entry.view + 1;
        const { value } = (yield* majority.fence(view)).reduce(newer);
        const request = { kind: 'propose', value: { view, primary: self, count: 0, value } } as const;
        const reply = yield* paxos.request({ kind: 'request', key: `${view}`, request });
        if (reply.kind === 'chosen') yield* local.learn(reply.value);
      },
    },
  },
});

export const PrimaryBackup = defineProtocol(import.meta, 'PrimaryBackup', primaryBackup);
