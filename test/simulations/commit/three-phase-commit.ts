/**
 * One three-phase commit transaction under crashes and restarts, in a synchronous network. The first node is the
 * coordinator. Any number of nodes may crash, and may stay down.
 */

import { type Decision, type ThreePhaseCommit, threePhaseCommit } from '@troupe/commit';
import type { NodeId, Ticks } from '@troupe/protocol';
import { defineSimulation, synchronous, type View } from '@troupe/sim';

/** The decisions that were reported, and the participants that were asked to vote yes. */
export interface ThreePhaseObserved {
  readonly decisions: Set<Decision>;
  readonly yes: Set<NodeId>;
}

type ThreePhaseView = View<ThreePhaseCommit, ThreePhaseObserved>;

const DELAY_TICKS_MAX = 15;

/** The simulation that `troupe sim three-phase-commit` runs. */
export default defineSimulation<ThreePhaseCommit, ThreePhaseObserved>({
  name: 'three-phase-commit',
  core: threePhaseCommit,
  nodes: [3, 5],
  options: (self, nodes) => ({ self, nodes, coordinator: nodes[0] as NodeId, timeoutTicks: 50 as Ticks }),
  model: synchronous(DELAY_TICKS_MAX),
  faults: {
    processes: { crashes: (nodes) => nodes, crashesInWrites: true, downTicksMax: 600 as Ticks },
    disks: { delayMax: 10 as Ticks, failurePerMille: 50 },
  },
  safetyTicks: 600,
  clients(world) {
    const [coordinator, ...participants] = world.nodes;
    const begin = world.choose('begin after', 200);
    const insist = (node: NodeId, request: ThreePhaseCommit['Request']): void => {
      if (world.request(node, request) === undefined) world.after(20, () => insist(node, request));
    };
    world.after(begin, () => insist(coordinator as NodeId, { kind: 'begin' }));
    for (const node of participants) {
      const vote = world.choose('vote no', 16) === 1 ? 'no' : 'yes';
      world.after(begin + world.choose('vote after', 20), () => insist(node, { kind: 'vote', vote }));
    }
  },
  observer: {
    init: () => ({ decisions: new Set(), yes: new Set() }),
    on({ decisions, yes }, occurrence) {
      if (occurrence.kind === 'indication' && occurrence.indication.kind === 'decided')
        decisions.add(occurrence.indication.decision);
      if (occurrence.kind === 'request' && occurrence.request.kind === 'vote' && occurrence.request.vote === 'yes')
        yes.add(occurrence.node);
    },
  },
  always: {
    agreement: ({ observed }) => observed.decisions.size <= 1 || 'both a commit and an abort were reported',
    validity: ({ nodes, observed }) => !observed.decisions.has('commit') || observed.yes.size === nodes.length - 1,
  },
  sometimes: {
    'participants commit without the coordinator': decidesAlone('commit'),
    'participants abort without the coordinator': decidesAlone('abort'),
    'all participants restart in doubt': ({ nodes }) =>
      nodes.slice(1).every(({ state }) => state.termination?.isRecovered === true),
  },
  eventually: { 'no running participant is in doubt': isResolved },
});

function decidesAlone(decision: Decision): (view: ThreePhaseView) => boolean {
  return ({ nodes: [coordinator, ...participants] }) =>
    coordinator?.isUp === false &&
    participants.some(({ state }) => state.termination?.step === 'moving' && state.durable === decision);
}

/** The protocol blocks only if all running participants have restarted in doubt, and another one is still down. */
function isResolved({ nodes: [, ...participants] }: ThreePhaseView): boolean {
  const running = participants.filter(({ isUp }) => isUp).map(({ state }) => state);
  const inDoubt = running.filter(({ durable }) => durable === 'prepared' || durable === 'precommitted');
  if (inDoubt.length === 0) return true;
  const haveAllRestarted =
    inDoubt.length === running.length && inDoubt.every(({ termination }) => termination?.isRecovered);
  return haveAllRestarted && running.length < participants.length;
}
