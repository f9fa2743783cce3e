/** Multi-Paxos under the faults of `paxos`, while two operators add and remove members. Removed members keep running. */

import type { MultiPaxos } from '@troupe/paxos';
import type { NodeId, Ticks } from '@troupe/protocol';
import { ask } from '@troupe/replication/sim';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';
import { epochIn, isVoting } from '../../../packages/more-protocols/paxos/src/core/multi/epochs.ts';
import { epochOf } from '../../../packages/more-protocols/paxos/src/core/multi/log.ts';
import { runClients } from './clients.ts';
import paxos, { type PaxosObserved } from './paxos.ts';

type PaxosView = View<MultiPaxos, PaxosObserved>;

const SAFETY_TICKS = 1_200;
const FOUNDERS = 3;

/** The simulation that `troupe sim paxos-members` runs. */
export default defineSimulation<MultiPaxos, PaxosObserved>({
  ...paxos,
  name: 'paxos-members',
  nodes: 6,
  options(self, nodes, draw) {
    const founders = nodes.slice(0, FOUNDERS);
    const options = paxos.options(self, founders, draw);
    return founders.includes(self) ? options : { ...options, firstEpoch: 1 };
  },
  // A member that stays down could be the only one left.
  faults: {
    processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
    disks: { delayMax: 10 as Ticks, failurePerMille: 50, full: true },
  },
  clients(world) {
    runClients(world, SAFETY_TICKS);
    for (const _ of [1, 2]) world.after(100, () => operate(world));
  },
  always: {
    ...paxos.always,
    'a member that has voted in an epoch restarts in it': ({ nodes }) =>
      nodes.every(
        ({ isUp, state }) => !isUp || state.now === 0 || epochOf(state.log.promised) <= Math.max(1, epochIn(state)),
      ),
  },
  sometimes: {
    'the members change five times': (view) => latest(view).members !== undefined && epochIn(latest(view)) >= 5,
    'no founder is left': (view) =>
      view.nodes.slice(0, FOUNDERS).every(({ id }) => !latest(view).settings.nodes.includes(id)),
    'a member is two epochs behind': (view) =>
      membersIn(view).some(({ state }) => epochIn(state) < epochIn(latest(view)) - 1),
  },
  eventually: {
    'all clients finish and all members catch up': (view) => {
      if (view.observed.history === undefined) return 'some client has not finished';
      const { chosen } = latest(view).log;
      return membersIn(view).every(({ state }) => isVoting(state) && state.log.chosen === chosen);
    },
  },
});

const latest = ({ nodes }: PaxosView): MultiPaxos['State'] =>
  nodes.map(({ state }) => state).reduce((one, other) => (other.log.chosen > one.log.chosen ? other : one));

const membersIn = (view: PaxosView) => view.nodes.filter(({ id }) => latest(view).settings.nodes.includes(id));

/** Adds or removes one node, without waiting for a new one to catch up. */
function operate(world: ClientWorld<MultiPaxos>): void {
  if (world.now >= SAFETY_TICKS) return;
  const target = world.nodes[world.choose('member', world.nodes.length)] as NodeId;
  for (const node of world.nodes)
    ask(world, node, { kind: 'status' }, 50, (outcome) => {
      if (outcome.kind !== 'replied' || outcome.reply.kind !== 'status') return;
      const { role, epoch = 0, nodes } = outcome.reply.status;
      const next = nodes.includes(target) ? nodes.filter((id) => id !== target) : [...nodes, target];
      if (role === 'leader' && next.length > 0)
        world.request(node, { kind: 'change-members', members: { epoch: epoch + 1, nodes: next } });
    });
  world.after(20 + world.choose('pause of an operator', 200), () => operate(world));
}
