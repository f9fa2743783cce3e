/**
 * The small configurations for the explorer. The first has three members in the middle of the paper's figure 8: n1 led
 * term 1 and n3 led term 2, each has its own entry at index 1, and n2 has an empty log. It is explored up to a depth
 * limit. The second has only two such members and is explored completely. Log snapshots, membership changes, pre-votes
 * and quorum checks are off, to keep the state space small.
 *
 * @paper Raft, figure 8 (b)
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { Exploration, Observer, View } from '@troupe/sim';
import { configurationOf, type Entry, type LogIndex, type Raft, type RaftRecord, type Term } from '../index.ts';
import { LogAudit } from './audit.ts';
import { observer, type RaftObserved } from './observer.ts';

const CLUSTER = 'explored';

/** Remembers only what was applied and who led, so that states do not differ by client history. */
const remembering: Observer<Raft, RaftObserved> = {
  init: observer.init,
  on: (observed, occurrence, now) => {
    if (occurrence.kind === 'applied' || occurrence.kind === 'indication' || occurrence.kind === 'restart')
      observer.on(observed, occurrence, now);
  },
};

type Stories = Readonly<Record<string, readonly RaftRecord[]>>;

function explorationOf(
  stories: Stories,
  bounds: Pick<Exploration<Raft, RaftObserved>, 'timeouts' | 'maxDepth'>,
): Exploration<Raft, RaftObserved> {
  const nodes = Object.keys(stories) as NodeId[];
  return {
    nodes: nodes.length,
    instead: {
      options: (self) => ({
        self,
        nodes,
        cluster: CLUSTER,
        // The explorer has no clock, so one possible timeout is enough.
        electionTimeoutTicks: 1 as Ticks,
        heartbeatTicks: 1 as Ticks,
        preVote: false,
        checkQuorum: false,
        snapshotEntries: 0,
        appendEntriesMax: 1,
        inflightMax: 2,
      }),
      observer: remembering,
      always: { 'Raft’s properties hold': holdsInThisState },
      sometimes: {
        'an entry is committed': ({ nodes: all }) => all.some(({ state }) => state.volatile.commitIndex > 0),
        'somebody leads a later term': ({ nodes: all }) =>
          all.some(({ state }) => state.volatile.role === 'leader' && state.durable.term > 3),
      },
      finally: {},
      eventually: {},
    },
    records: (self) => [
      { kind: 'identity', cluster: CLUSTER, self, bootstrap: configurationOf(nodes) },
      ...(stories[self] ?? []),
    ],
    copies: 1,
    ...bounds,
  };
}

function voted(term: number, vote: string | null): RaftRecord {
  return { kind: 'hard-state', term: term as Term, vote: vote as NodeId | null };
}

function appended(term: number): RaftRecord {
  const entry: Entry = { kind: 'no-op', term: term as Term, time: 0 as Ticks, bytes: 0, data: null };
  return { kind: 'append', index: 1 as LogIndex, previousTerm: 0 as Term, entries: [entry] };
}

export const exploration = explorationOf(
  { n1: [voted(2, null), appended(1)], n2: [voted(2, 'n3')], n3: [voted(2, 'n3'), appended(2)] },
  // Two steps deeper than raft-1 needs.
  { timeouts: 2, maxDepth: 21 },
);

export const ofTwo = explorationOf(
  { n1: [voted(2, null), appended(1)], n2: [voted(2, 'n2'), appended(2)] },
  { timeouts: 4 },
);

function holdsInThisState({ nodes, observed }: View<Raft, RaftObserved>): boolean | string {
  // The findings apply to this state only.
  const broken = new Map(observed.broken);
  new LogAudit({ broken, reached: new Set() }, false).inspect(nodes);
  const [first] = broken;
  return first === undefined || first.join(': ');
}
