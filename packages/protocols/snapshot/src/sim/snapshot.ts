/**
 * Simulates global snapshots of nodes that pay one another, with varied topologies, concurrent initiators, crashes and
 * restarts. Channels are FIFO and lose only messages sent to a node that is down.
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import { type ClientWorld, defineSimulation } from '@troupe/sim/define';
import { type GlobalSnapshot, type SnapshotReply, type WithSnapshots, withSnapshots } from '../index.ts';
import { channelsOf, TOPOLOGIES } from './topologies.ts';
import { INITIAL, type TransferState, type Transfers, transfers } from './transfers.ts';

/** The shape of the simulated core: money transfers wrapped with global snapshots. */
export type TransfersWithSnapshots = WithSnapshots<Transfers>;
type Snapshot = GlobalSnapshot<TransferState, Transfers['Message']>;

/** What the snapshot simulation has observed during a run. */
export interface SnapshotObserved {
  /** The number of nodes. */
  nodes: number;
  /** The total amount of money in the system. */
  whole: number;
  /** Nodes that have crashed at least once. */
  readonly crashed: Set<NodeId>;
  /** Per initiator, the unanswered snapshot requests of its current incarnation. */
  readonly open: Map<NodeId, number>;
  /** The number of completed snapshots. */
  taken: number;
  /** The number of aborted snapshots. */
  aborted: number;
  /** Whether a snapshot contained money in flight. */
  inFlight: boolean;
  /** Whether a snapshot contained money that a node sent to itself. */
  toItself: boolean;
  /** Whether a snapshot contained an effect waiting for a disk write. */
  held: boolean;
  /** Whether a snapshot contained money set aside until a timer fires. */
  resting: boolean;
  /** Whether two snapshots were in progress concurrently. */
  together: boolean;
  /** The ids of completed snapshots. */
  ids: Set<string>;
  /** Describes the first inconsistent snapshot. */
  wrong: string | undefined;
}

const SNAPSHOTS = 4;
const AFTER_MAX = 400;

/** The simulation of global snapshots that `troupe sim snapshot` runs. */
export default defineSimulation<TransfersWithSnapshots, SnapshotObserved>({
  name: 'snapshot',
  core: withSnapshots(transfers),
  nodes: [2, 5],
  options(self, nodes, draw) {
    const topology = draw('topology', TOPOLOGIES.length);
    const channels = channelsOf(topology, nodes, draw);
    const payees = channels.filter(({ from }) => from === self).map(({ to }) => to);
    return { self, nodes, channels, payees, payTicks: 20 as Ticks, order: 'fifo', snapshotTicks: 1_500 as Ticks };
  },
  faults: {
    links: { fifo: true, lossPerMille: 0, duplicatePerMille: 0, partitions: false },
    processes: { omission: false },
  },
  safetyTicks: 600,
  livenessTicks: 600,
  clients: takeSnapshots,
  observer: {
    init: (nodes) => ({
      nodes: nodes.length,
      whole: nodes.length * INITIAL,
      crashed: new Set(),
      open: new Map(),
      taken: 0,
      aborted: 0,
      inFlight: false,
      toItself: false,
      held: false,
      resting: false,
      together: false,
      ids: new Set(),
      wrong: undefined,
    }),
    on(observed, occurrence) {
      const { node } = occurrence;
      const open = observed.open.get(node) ?? 0;
      switch (occurrence.kind) {
        case 'crash':
          observed.crashed.add(node);
          observed.open.set(node, 0);
          break;
        case 'request':
          if (occurrence.request.kind !== 'take-global-snapshot') break;
          observed.together ||= [...observed.open.values()].some((count) => count > 0);
          observed.open.set(node, open + 1);
          break;
        case 'reply':
          observed.open.set(node, open - 1);
          observeReply(observed, occurrence.reply);
          break;
      }
    },
  },
  always: {
    'a snapshot is a state that the system could have been in': ({ observed }) => observed.wrong ?? true,
  },
  sometimes: {
    'a snapshot is taken': ({ observed }) => observed.taken > 0,
    'a snapshot with money under way': ({ observed }) => observed.inFlight,
    'a snapshot with money that a node sent to itself': ({ observed }) => observed.toItself,
    'a snapshot with a payment that waits for the disk': ({ observed }) => observed.held,
    'a snapshot with money at rest': ({ observed }) => observed.resting,
    'two snapshots at once': ({ observed }) => observed.together,
    'a snapshot is given up': ({ observed }) => observed.aborted > 0,
    'a snapshot is taken after a crash': ({ observed }) => observed.crashed.size > 0 && observed.taken > 0,
  },
  eventually: {
    // A snapshot that waits for a node that stays down is answered only when it times out.
    'whoever asked for a snapshot is answered': ({ nodes, observed }) =>
      nodes.some(({ isUp }) => !isUp) || [...observed.open.values()].every((count) => count === 0),
    'without crashes no snapshot is given up': ({ observed }) => observed.crashed.size > 0 || observed.aborted === 0,
  },
  // Two nodes each make one payment and take one snapshot, in every order.
  exploration: {
    nodes: 2,
    instead: {
      options: (self, nodes) => ({ self, nodes, payees: nodes, payTicks: 0 as Ticks }),
      sometimes: {
        'a snapshot with money under way': ({ observed }) => observed.inFlight,
        'a snapshot with a payment that waits for the disk': ({ observed }) => observed.held,
        'two snapshots at once': ({ observed }) => observed.together,
      },
    },
    requests: ([n1, n2]) => [
      { node: n1 as NodeId, request: { kind: 'pay', payee: n2 as NodeId } },
      { node: n2 as NodeId, request: { kind: 'pay', payee: n1 as NodeId } },
      { node: n1 as NodeId, request: { kind: 'take-global-snapshot' } },
      { node: n2 as NodeId, request: { kind: 'take-global-snapshot' } },
    ],
    timeouts: 0,
    fifo: true,
  },
});

function takeSnapshots(world: ClientWorld<TransfersWithSnapshots>): void {
  for (let i = 0; i < SNAPSHOTS; i++) {
    const node = world.nodes[world.choose('initiator', world.nodes.length)] as NodeId;
    world.after(world.choose('snapshot after', AFTER_MAX), () => world.request(node, { kind: 'take-global-snapshot' }));
  }
}

function observeReply(observed: SnapshotObserved, reply: SnapshotReply<TransferState, Transfers['Message']>): void {
  if (reply.kind === 'global-snapshot-aborted') {
    observed.aborted++;
    return;
  }
  if (reply.kind !== 'global-snapshot') return;
  const { snapshot } = reply;
  observed.taken++;
  for (const { node, core, channels } of snapshot.parts) {
    for (const { from, messages } of channels) {
      observed.inFlight ||= messages.length > 0;
      observed.toItself ||= messages.length > 0 && from === node;
    }
    observed.held ||= core.held.length > 0;
    observed.resting ||= core.state.resting > 0;
  }
  observed.wrong ??= flawOf(snapshot, observed);
}

/** Returns why the snapshot is inconsistent, or undefined if it is consistent. */
function flawOf(snapshot: Snapshot, { nodes, whole, crashed, ids }: SnapshotObserved): string | undefined {
  if (ids.has(snapshot.id)) return `two snapshots have the id ${snapshot.id}`;
  ids.add(snapshot.id);
  if (snapshot.parts.length !== nodes) return `${snapshot.id} contains ${snapshot.parts.length} of ${nodes} nodes`;
  const accounts = new Map(snapshot.parts.map(({ node, core }) => [node, core.state.account]));
  let total = 0;
  for (const { node, core, channels } of snapshot.parts) {
    const { account, resting } = core.state;
    total += account.balance + resting;
    if (resting > 0 && !core.timers.some(({ timer }) => timer === 'rest'))
      return `${node} has set money aside but has no timer to return it`;
    for (const { to, message } of core.held) total += to === undefined ? 0 : message.amount;
    for (const { from, messages } of channels) {
      const inFlight = messages.reduce((sum, { amount }) => sum + amount, 0);
      total += inFlight;
      const waiting = (snapshot.parts.find((part) => part.node === from)?.core.held ?? [])
        .filter(({ to }) => to === node)
        .reduce((sum, { message }) => sum + message.amount, 0);
      const sent = (accounts.get(from)?.sent.get(node) ?? 0) - waiting;
      const seen = (account.received.get(from) ?? 0) + inFlight;
      if (seen > sent) return `${seen} was received or in flight from ${from} to ${node}, but only ${sent} was sent`;
      const isLossless = !crashed.has(from) && !crashed.has(node);
      if (isLossless && seen < sent)
        return `${from} sent ${sent} to ${node}, but only ${seen} was received or in flight`;
    }
  }
  if (crashed.size === 0 && total !== whole) return `the money in ${snapshot.id} totals ${total} instead of ${whole}`;
  return undefined;
}
