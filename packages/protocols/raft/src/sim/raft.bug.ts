/** Known Raft bugs, which the explorer and the simulator must find. */
import { mutate } from '@troupe/protocol/testing';
import { BlockReader, isBlock, type MemberCommand } from '@troupe/replication';
import type { InjectedBug, Simulation } from '@troupe/sim';
import { RULES, type Rules, raftWith } from '../core/testing/index.ts';
import {
  type KeyValueCommand,
  type KeyValueQuery,
  type KeyValueState,
  keyValue,
  machineOf,
  type Raft,
  raft,
  type StateMachine,
} from '../index.ts';
import { mostlyIdle } from './mostly-idle.fixture.ts';
import type { RaftObserved } from './observer.ts';
import { driftingClocks, figure8, votesInDoubt } from './outside.fixture.ts';

type RaftBug = InjectedBug<Raft, RaftObserved>;

const rules: readonly RaftBug[] = [
  bug('raft-1', 'an entry of an older term is committed by counting replicas', {
    mayCommit: (termThere) => termThere !== undefined,
  }),
  bug('raft-2', 'a stale append truncates the log, although its entries are already there', {
    entriesPresent: () => 0,
  }),
  bug('raft-3', 'a new leader changes the members before it has committed an entry of its own', {
    mayChangeMembership: () => true,
  }),
  bug('raft-4', 'a pre-vote of a lower term is dropped, so the sender never learns of the higher one', {
    answersLowerTerm: (kind) => kind !== 'pre-vote',
  }),
  bug('raft-5', 'a leader of a lower term is not answered, so a member with a higher term never rejoins', {
    answersLowerTerm: (kind) => kind !== 'append-entries' && kind !== 'install-snapshot',
  }),
  bug('raft-6', 'votes are sent before they are on disk', { promiseWaitsFor: () => undefined }),
  bug('raft-7', 'a leader counts its own entries before they are durable', {
    ownMatchIndex: ({ base, entries }) => (base.index + entries.length) as ReturnType<Rules['ownMatchIndex']>,
  }),
  {
    id: 'raft-7-synced-again',
    what: 'a failed write is synced again instead of being rewritten',
    inject: (simulation) => ({
      ...simulation,
      core: mutate(raft, {
        event: (event) => (event.kind === 'persist-failed' ? { ...event, kind: 'persisted' } : event),
      }),
    }),
  },
  bug('raft-8', 'a read index is given before an entry of the term is committed', { mayServeReads: () => true }),
  bug('raft-9', 'a lease lasts until the leader notices that it has ended', {
    holdsLease: ({ startedAt, isVoid }) => startedAt !== null && !isVoid,
  }),
  {
    id: 'raft-9-drift',
    what: 'a lease lasts as if all clocks ran at the same rate',
    inject: (simulation) => ({
      ...driftingClocks(simulation),
      core: {
        ...raft,
        init: (options, durable) => raft.init({ ...options, leaseReads: { driftPerMillionMax: 0 } }, durable),
      },
    }),
  },
  bug('raft-10', 'a configuration takes effect once it is committed', {
    configurationInForce(configurations, commitIndex) {
      const committed = configurations.findLast(({ index }) => index <= commitIndex);
      return committed ?? RULES.configurationInForce(configurations, commitIndex);
    },
  }),
  bug('raft-10-rollback', 'a configuration stays in force when its entry is truncated', {
    configurationsTruncated: () => false,
  }),
  bug('raft-11', 'votes and acknowledgements of older terms count', { isStale: () => false }),
  {
    id: 'raft-11-duplicate',
    what: 'a vote that arrives twice counts twice',
    inject: (simulation) => ({
      ...simulation,
      core: mutate(raft, {
        event(event, { candidacy, bootstrap, settings }) {
          if (event.kind !== 'message' || event.message.kind !== 'request-vote-reply') return event;
          if (candidacy?.votes.has(event.from) !== true) return event;
          const silent = bootstrap.voters.find((voter) => voter !== settings.self && !candidacy.votes.has(voter));
          return { ...event, from: silent ?? event.from };
        },
      }),
    }),
  },
  bug('raft-12', 'an append that was overwritten is acknowledged as if it were still there', {
    logTruncated: () => {},
  }),
  bug('raft-13', 'a log snapshot that is older than what is committed moves the member back', {
    mayInstall: () => true,
  }),
  {
    id: 'raft-13-sessions',
    what: 'a retried command is applied again, because there are no sessions',
    inject: (simulation) => ({ ...simulation, machine: () => machineOf(forgetful) }),
  },
  bug('raft-14', 'the leader compacts the entries that follow a log snapshot which it is still sending', {
    retainsEntriesFor: () => false,
  }),
  inIdleWorld(
    bug('raft-15', 'a vote request does not wake a quiescent follower, so its stickiness blocks every election', {
      wakes: (kind) => kind !== 'pre-vote' && kind !== 'request-vote',
    }),
  ),
  inIdleWorld(
    bug('raft-16', 'a leader quiesces without its unresponsive members, which then never catch up', {
      isCaughtUp: (peer, commitIndex) => !peer.isActive || RULES.isCaughtUp(peer, commitIndex),
      haveAllQuiesced: (peers) => RULES.haveAllQuiesced(peers.filter(({ isActive }) => isActive)),
    }),
  ),
];

/** Two bugs appear a second time, in worlds where only their visible consequences are checked. */
export const bugs: readonly RaftBug[] = [
  ...rules,
  seenBy('raft-1', 'members apply different commands', figure8),
  seenBy('raft-6', 'two lead in one term', votesInDoubt),
];

function seenBy(
  id: string,
  what: string,
  world: (simulation: Simulation<Raft, RaftObserved>) => Simulation<Raft, RaftObserved>,
): RaftBug {
  const its = rules.find((each) => each.id === id);
  return {
    id: `${id}-outside`,
    what: `${its?.what}: seen from outside, ${what}`,
    inject: (simulation) => its?.inject(world(simulation)) ?? simulation,
  };
}

function inIdleWorld(its: RaftBug): RaftBug {
  return { ...its, inject: (simulation) => its.inject(mostlyIdle(simulation)) };
}

function bug(id: string, what: string, wrong: Partial<Rules>): RaftBug {
  const inject = (simulation: Simulation<Raft, RaftObserved>) => ({
    ...simulation,
    core: raftWith({ ...RULES, ...wrong }),
  });
  return { id, what, inject };
}

const store = keyValue();
const blocks = new BlockReader();

/** Accepts the commands of sessions, but remembers nothing about them. */
const forgetful: StateMachine<
  KeyValueState,
  MemberCommand<KeyValueCommand>,
  { query: KeyValueQuery },
  unknown,
  unknown
> = {
  ...store,
  query: (state, { query }) => ({ kind: 'answer', answer: store.query(state, query) }),
  apply(state, command, at) {
    if (!isBlock(command))
      return command.kind === 'open-session' ? { kind: 'session-opened', session: at.index } : { kind: 'session-kept' };
    const results: unknown[] = [];
    blocks.each(command, () => (_, each) => {
      results.push({ kind: 'done', result: store.apply(state, each as KeyValueCommand, at) });
    });
    return results;
  },
};
