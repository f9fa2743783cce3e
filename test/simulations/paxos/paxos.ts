/**
 * Multi-Paxos under message loss, partitions, crashes with recovery, pauses, and slow and failing disks. Each seed draws
 * the roles, the quorum sizes and the log limits. The shipped client appends to a list and reads it.
 */

import { type MultiPaxos, multiPaxos, type PaxosOptions, type Slot } from '@troupe/paxos';
import type { NodeId, Ticks } from '@troupe/protocol';
import { memberMachine } from '@troupe/replication';
import { catchesUp, isStrictlySerializable } from '@troupe/replication/sim';
import { type DrawOption, defineSimulation, type View } from '@troupe/sim';
import { WELL_FORMED } from '@troupe/sim/internal';
import { machineOf } from '@troupe/state-machine';
import { appender, type FinalRequest, runClients } from './clients.ts';

/** The facts about a run that the properties of Multi-Paxos need. */
export interface PaxosObserved {
  /** The commands that were first applied in each slot. */
  readonly slots: Map<Slot, string>;
  disagreement: string | null;
  history: FinalRequest['history'];
  readonly leaders: Set<NodeId>;
}

type PaxosView = View<MultiPaxos, PaxosObserved>;

const SAFETY_TICKS = 1_200;

/** The simulation that `troupe sim paxos` runs. */
export default defineSimulation<MultiPaxos, PaxosObserved>({
  name: 'paxos',
  core: multiPaxos,
  nodes: [3, 5],
  options,
  machine: () => machineOf(memberMachine(appender, {})),
  faults: {
    links: { outageMax: 600 as Ticks },
    processes: { crashes: (nodes) => nodes, staysDown: () => 1, crashesInWrites: true },
    disks: { delayMax: 10 as Ticks, failurePerMille: 50, full: true },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 3_000,
  clients: (world) => runClients(world, SAFETY_TICKS),
  observer: {
    init: () => ({ slots: new Map(), disagreement: null, history: undefined, leaders: new Set() }),
    on(observed, occurrence) {
      if (occurrence.kind === 'request') observed.history ??= (occurrence.request as FinalRequest).history;
      if (occurrence.kind === 'indication' && occurrence.indication.leader === occurrence.node)
        observed.leaders.add(occurrence.node);
      if (occurrence.kind !== 'applied' || occurrence.command.kind !== 'apply') return;
      const { commands, slot } = occurrence.command;
      const applied = JSON.stringify(commands);
      const first = observed.slots.get(slot) ?? applied;
      observed.slots.set(slot, first);
      if (first !== applied) observed.disagreement = `${occurrence.node} applied ${applied} instead of ${first}`;
    },
  },
  always: {
    ...WELL_FORMED,
    agreement: ({ observed }) => observed.disagreement ?? true,
    'the history of clients is linearizable': ({ observed }) => isStrictlySerializable(observed.history),
  },
  sometimes: {
    'three nodes lead in turn': ({ observed }) => observed.leaders.size >= 3,
    'a gap is filled with a no-op': someNode(
      ({ role }) =>
        role.kind === 'leading' &&
        [...role.proposals.values()].some(
          ({ entry: { decree } }) => decree.commands.length === 0 && decree.barrier === undefined,
        ),
    ),
    'a log snapshot arrives in several chunks': someNode(({ incoming }) => incoming != null),
    'a proposer must catch up before it leads': someNode(
      ({ role, log }) => role.kind === 'preparing' && role.mustLearn > log.chosen,
    ),
    'a minority of acceptors chooses': someNode(
      ({ settings, log }) => 2 * settings.phase2Quorum <= settings.acceptors.length && log.chosen > 0,
    ),
  },
  eventually: {
    'all clients finish and all nodes catch up': (view) => !canProgress(view) || hasSettled(view),
    'a lagging member catches up while writes continue': (view) =>
      !canProgress(view) || catchesUp(view.now - SAFETY_TICKS, chosenByNodes(view)),
  },
});

function options(self: NodeId, nodes: readonly NodeId[], draw: DrawOption): PaxosOptions {
  const acceptors = nodes.slice(0, nodes.length > 3 ? nodes.length - draw('one learner', 2) : 3);
  const majority = Math.floor(acceptors.length / 2) + 1;
  const pick = (label: string, values: readonly number[]): number => values[draw(label, values.length)] as number;
  return {
    self,
    nodes,
    acceptors,
    proposers: draw('proposers', 3) === 1 ? nodes.slice(-2) : acceptors,
    phase2Quorum: pick('phase 2 quorum', [majority, majority, majority - 1, majority + 1]),
    electionTimeoutTicks: 60 as Ticks,
    heartbeatTicks: 20 as Ticks,
    windowSlots: pick('window', [1_024, 2]),
    windowBytes: pick('window bytes', [1 << 24, 256]),
    snapshotSlots: pick('slots between log snapshots', [8_192, 2, 6]),
    chunkBytes: pick('chunk', [1 << 16, 100, 12]),
  };
}

function someNode(condition: (state: MultiPaxos['State']) => boolean): (view: PaxosView) => boolean {
  return ({ nodes }) => nodes.some(({ state }) => condition(state));
}

/** With flexible quorums, a single stopped acceptor may be enough to block one of the phases. */
function canProgress({ nodes }: PaxosView): boolean {
  const { acceptors, phase1Quorum, phase2Quorum } = (nodes[0] as PaxosView['nodes'][0]).state.settings;
  return nodes.filter(({ id, isUp }) => isUp && acceptors.includes(id)).length >= Math.max(phase1Quorum, phase2Quorum);
}

function chosenByNodes({ nodes }: PaxosView): Slot[] {
  return nodes.filter(({ isUp }) => isUp).map(({ state }) => state.log.chosen);
}

function hasSettled(view: PaxosView): boolean | string {
  if (view.observed.history === undefined) return 'some client has not finished';
  const chosen = chosenByNodes(view);
  return new Set(chosen).size === 1 || `the nodes have applied up to ${chosen.join(', ')}`;
}
