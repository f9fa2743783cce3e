/**
 * The configuration for `troupe explore pbft`: four replicas, one request, and a Byzantine primary.
 *
 * The primary puts the request into two conflicting batches. It gives the second batch to one backup or to none, commits
 * to each backup the batch that it gave it, and claims in its VIEW-CHANGE to have prepared the second. Each correct
 * replica may start the view change at any moment. The search covers every interleaving within these bounds:
 *
 * - Links keep their order, and there are no crashes, disks or retransmissions.
 * - Correct replicas exchange only the messages of the paper, and stop sending once they have entered view 1.
 * - The primary's COMMIT arrives together with its PRE-PREPARE.
 */

import { assertDefined, type Core, type Effects, type Event, type NodeId } from '@troupe/protocol';
import type { Exploration, View } from '@troupe/sim';
import {
  decode,
  encodeFrame,
  encodeNumber,
  intercept,
  type Message,
  makeBatch,
  parseRequest,
  seal,
  serialize,
  standInCryptography,
} from '../core/testing/index.ts';
import type { Pbft, PbftOptions, PbftSettings, PbftState } from '../index.ts';
import type { PbftObserved } from './observer.ts';
import type { SimulatedPbft } from './replicas.ts';

const GROUP = 'explored';
const CLIENT = 'alice';

export function isExplored({ group }: PbftSettings): boolean {
  return group === GROUP;
}

/** Runs one step of an explored replica. The only timer stands for a quorum's wish to change the view. */
export function exploredStep(core: Core<Pbft>, state: PbftState, event: Event<Pbft>, out: Effects<Pbft>): void {
  const { self, nodes } = state.settings;
  if (self === nodes[0]) return event.kind === 'start' ? attack(state.settings, out) : undefined;
  if (event.kind === 'start') return out.setTimer('retransmit', state.settings.viewChangeTicks);
  const send = (to: NodeId, frame: Uint8Array): void => {
    const message = decode(frame, GROUP)?.message;
    const isVote = (message?.kind === 'prepare' || message?.kind === 'commit') && message.view === 0;
    if (to !== nodes[0] && (isVote || message?.kind === 'view-change' || message?.kind === 'new-view'))
      out.send(to, frame);
  };
  if (event.kind === 'timeout') for (const node of nodes) if (node !== self) state.wantedViews.set(node, 1);
  // A status request changes nothing, but it lets the replica act on the wishes.
  const input: Event<Pbft> =
    event.kind === 'timeout' ? { kind: 'request', now: event.now, id: null, request: { kind: 'status' } } : event;
  const effects = intercept(out, { send, indicate: () => {} });
  core.step(state, input, effects);
  const received = event.kind === 'message' ? decode(event.message, GROUP) : undefined;
  if (received?.message.kind === 'pre-prepare') {
    const { sender, message } = received;
    const commit = seal(standInCryptography(sender), GROUP, sender, { ...message, kind: 'commit' }, self);
    core.step(state, { kind: 'message', now: event.now, from: sender as NodeId, message: commit }, effects);
  }
  forgetIrrelevant(state);
  if (state.durable.view > 0) out.cancelTimer('retransmit');
}

/** Erases what no later step within the bounds reads, so that equivalent states merge. */
function forgetIrrelevant(state: PbftState): void {
  const slot = state.slots.get(1);
  state.dropped = {};
  state.wantedViews.clear();
  state.durable.announcement = null;
  if (state.durable.view > 0 || slot?.proposal?.phase === 'prepared') slot?.prepares.clear();
  if (slot?.committed !== null) slot?.commits.clear();
}

function attack(settings: PbftSettings, out: Effects<Pbft>): void {
  const { self, nodes } = settings;
  const own = standInCryptography(self);
  const request = { instance: 'i', epoch: 0, timestamp: 0, acknowledged: 0, operation: encodeNumber(2) };
  const body = serialize(GROUP, CLIENT, { kind: 'request', mode: 'open', ...request });
  const signed = encodeFrame(body, [standInCryptography(CLIENT).sign(own.digest(body))]);
  const batchAt = (time: number) =>
    makeBatch(time, [assertDefined(parseRequest(signed, settings, own), 'the request')], own);
  // The last two backups are interchangeable, so deceiving one of them stands for both.
  const deceived = nodes[out.choose('deceived backup', 3)];
  for (const to of nodes.slice(1)) {
    const { digest, bytes } = batchAt(to === deceived ? 1 : 0);
    const vote = { view: 0, sequence: 1, digest };
    const header = serialize(GROUP, self, { kind: 'pre-prepare', ...vote });
    out.send(to, encodeFrame(header, [own.sign(own.digest(header))], bytes));
  }
  const claim = [[1, batchAt(1).digest, 0]] as const;
  const viewChange: Message = { kind: 'view-change', view: 1, certificate: [], prepared: claim, prePrepared: claim };
  out.send(nodes[1] as NodeId, seal(own, GROUP, self, viewChange));
}

type ExploredView = View<SimulatedPbft, PbftObserved>;

const committedDigests = ({ nodes }: ExploredView): string[] =>
  nodes.flatMap(({ state }) => state.slots.get(1)?.committed ?? []);

function agree(view: ExploredView): boolean | string {
  const [committed] = committedDigests(view);
  if (committed === undefined) return true;
  if (committedDigests(view).some((digest) => digest !== committed))
    return 'two batches committed at sequence number 1';
  const forgetful = view.nodes.find(
    ({ state: { durable, slots } }) =>
      durable.view === 1 && durable.isActive && slots.get(1)?.proposal?.digest !== committed,
  );
  return forgetful === undefined || `${forgetful.id} entered view 1 without the committed batch`;
}

export const exploration: Exploration<SimulatedPbft, PbftObserved> = {
  nodes: 4,
  fifo: true,
  instead: {
    options: (self, nodes): PbftOptions => ({ group: GROUP, self, nodes, clients: [CLIENT], persistence: false }),
    observer: { init: () => undefined as never, on: () => {} },
    always: { 'correct replicas commit the same batch, and the next view keeps it': agree },
    sometimes: {
      'the request executes in view 0': ({ nodes }) =>
        nodes.some(({ state }) => state.durable.view === 0 && state.lastExecuted === 1),
      'view 1 keeps a batch that committed in view 0': (view) =>
        committedDigests(view).length > 0 &&
        view.nodes.some(({ state: { durable } }) => durable.view === 1 && durable.isActive),
    },
    eventually: {},
  },
};
