/**
 * Simulates one two-phase commit transaction under crashes, restarts, message loss and slow disks. The first node is
 * the coordinator. Each participant votes once, occasionally no.
 */

import { COMMIT_DEFAULTS, type TwoPhaseCommit, twoPhaseCommit, type Vote } from '@troupe/commit';
import type { NodeId, Ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation, type NodeView } from '@troupe/sim/define';

/** The decisions and votes that nodes have reported during a run. A crash must not undo them. */
export interface CommitObserved {
  /** Whether any node has reported a commit. */
  commit: boolean;
  /** Whether any node has reported an abort. */
  abort: boolean;
  /** The vote that each participant has acknowledged. */
  readonly voted: Record<NodeId, Vote>;
}

const BEGIN_TICKS_MAX = 50;
const VOTE_TICKS_MAX = 100;
const RETRY_TICKS = 20;
const DISK_TICKS_MAX = 60;

/** The simulation of two-phase commit that `troupe sim commit` runs. */
export default defineSimulation<TwoPhaseCommit, CommitObserved>({
  name: 'commit',
  core: twoPhaseCommit,
  nodes: [2, 5],
  options: (self, nodes) => ({ self, nodes, coordinator: nodes[0] as NodeId }),
  // All nodes may be down together, because their promises are on disk. Slow disks make a crash during a write more
  // likely.
  faults: {
    processes: { crashes: (nodes) => nodes, crashesInWrites: true },
    disks: { delayMax: DISK_TICKS_MAX as Ticks },
  },
  safetyTicks: 500,
  clients: beginAndVote,
  observer: {
    init: () => ({ commit: false, abort: false, voted: {} }),
    on: (observed, occurrence, now) => {
      if (occurrence.kind === 'indication' && occurrence.indication.kind === 'decided')
        observed[occurrence.indication.decision] = true;
      if (occurrence.kind !== 'reply') return;
      const { node, reply } = occurrence;
      if (reply.kind === 'outcome') observed[reply.decision] = true;
      // Skipped in the explorer, where `now` stays 0, because it would add a third more states.
      if (reply.kind === 'voted' && now > 0) observed.voted[node] = reply.vote;
    },
  },
  always: {
    agreement: ({ observed }) => !(observed.commit && observed.abort) || 'both a commit and an abort were reported',
    validity: ({ nodes, observed }) => {
      const without = nodes.find(({ state }) => state.role === 'participant' && state.vote !== 'yes');
      return !observed.commit || without === undefined || `committed without a yes vote from ${without.id}`;
    },
    // Checked only before the vote timeout can have expired, and not in the explorer.
    'no abort without a reason': ({ now, nodes, observed }) =>
      !observed.abort || now === 0 || now >= COMMIT_DEFAULTS.voteTicks || nodes.some(isReasonToAbort),
    'a vote that is told is durable': ({ nodes, observed: { voted } }) =>
      nodes.every(({ id, durable }) => voted[id] === undefined || durable?.vote === voted[id]),
  },
  sometimes: {
    'a transaction commits': ({ observed }) => observed.commit,
    'a transaction aborts': ({ observed }) => observed.abort,
  },
  eventually: {
    // Two-phase commit may block while the coordinator is down.
    'nobody is in doubt': ({ nodes }) => nodes[0]?.isUp === false || nodes.every(isOutOfDoubt),
  },
  exploration: {
    nodes: 3,
    requests: ([coordinator, ...participants]) => [
      { node: coordinator as NodeId, request: { kind: 'begin' } },
      ...participants.map((node) => ({ node, request: { kind: 'vote', vote: 'yes' } as const })),
      ...participants.map((node) => ({ node, request: { kind: 'vote', vote: 'no' } as const })),
    ],
    crashes: 1,
    copies: 1,
    symmetry: ([, ...participants]) => participants,
  },
});

function isReasonToAbort({ state, isCorrect }: NodeView<TwoPhaseCommit>): boolean {
  return !isCorrect || (state.role === 'participant' && state.vote === 'no');
}

/** A participant that has not voted is not in doubt. Nor is a coordinator that is idle after a restart. */
function isOutOfDoubt({ state, isUp }: NodeView<TwoPhaseCommit>): boolean {
  return !isUp || state.phase === 'idle' || state.phase === 'working' || state.phase === 'decided';
}

function beginAndVote(world: ClientWorld<TwoPhaseCommit>): void {
  const [coordinator, ...participants] = world.nodes;
  const insist = (node: NodeId, request: TwoPhaseCommit['Request']): void => {
    if (world.request(node, request) === undefined) world.after(RETRY_TICKS, () => insist(node, request));
  };
  world.after(world.choose('begin after', BEGIN_TICKS_MAX), () => insist(coordinator as NodeId, { kind: 'begin' }));
  for (const participant of participants) {
    const vote = world.choose('vote no', 8) === 1 ? 'no' : 'yes';
    world.after(world.choose('vote after', VOTE_TICKS_MAX), () => insist(participant, { kind: 'vote', vote }));
  }
}
