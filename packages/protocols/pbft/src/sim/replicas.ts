/** The simulated replicas: their options, which of them are Byzantine, and what they report to the observer. */

import type { Core, Effects, Event, NodeId, Ticks } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { DrawOption } from '@troupe/sim';
import { isAuthentic } from '../core/frames.ts';
import { epochOf, inEpoch } from '../core/membership.ts';
import type { ReplicaRequest } from '../core/shape.ts';
import { isMember } from '../core/state.ts';
import {
  BEHAVIOURS,
  type Behaviour,
  byzantine,
  decode,
  intercept,
  pbftWith,
  RULES,
  type Rules,
  standInCryptography,
} from '../core/testing/index.ts';
import type { GroupOptions, Pbft, PbftIndication, PbftOptions, PbftReply, PbftSettings } from '../index.ts';
import { exploredStep, isExplored } from './exploration.ts';

export const GROUP = 'sim';
export const CORRECT_CLIENTS = ['alice', 'bob'] as const;
export const FAULTY_CLIENT = 'mallory';
export const SAFETY_TICKS = 700;
const SHORTAGE_PERCENT = threshold('pbft.sim.shortagePercent', 0, [20, 50]);

/** What a simulated client tells the observer. It travels as a request, which the replica ignores. */
export type Report =
  | { readonly kind: 'completed'; readonly operation: number | null; readonly result: number; readonly atLeast: number }
  | { readonly kind: 'session-expired' }
  | { readonly kind: 'writing' | 'caught-up' | 'closed' | 'finished' };

/** What a simulated replica tells the observer, in addition to its own indications. */
type Probe =
  | { readonly kind: 'byzantine' }
  | { readonly kind: 'correct'; readonly nodes: readonly NodeId[] }
  | {
      readonly kind: 'sent';
      readonly vote: 'pre-prepare' | 'prepare' | 'commit';
      readonly epoch: number;
      readonly view: number;
      readonly sequence: number;
      readonly digest: string;
    }
  /** A proof of equivocation in a later epoch than the founders'. */
  | { readonly kind: 'accused'; readonly replica: NodeId }
  | { readonly kind: 'ignored'; readonly reason: string; readonly blamed: string | null };

export type SimulatedPbft = Omit<Pbft, 'Request' | 'Reply' | 'Indication'> & {
  Request:
    | ReplicaRequest
    | { readonly kind: 'report'; readonly report: Report }
    | { readonly kind: 'group' | 'progress' };
  Reply:
    | PbftReply
    | { readonly kind: 'group'; readonly group: Required<GroupOptions> }
    | { readonly kind: 'progress'; readonly index: number };
  Indication: PbftIndication | Probe;
};

export function faultsOf(nodes: readonly NodeId[]): number {
  return Math.floor((nodes.length - 1) / 3);
}

export function replicaOptions(self: NodeId, all: readonly NodeId[], draw: DrawOption): PbftOptions {
  // A run's cost grows with the square of the group, so most runs use four replicas and leave the other nodes silent.
  const nodes = draw('all nodes are replicas', 3) === 1 ? all : all.slice(0, 4);
  if (!nodes.includes(self))
    return { group: 'unused', self, nodes: all, clients: [], keys: ['silent'], retransmitTicks: 1_000 as Ticks };
  const pick = <T>(label: string, values: readonly T[]): T => values[draw(label, values.length)] as T;
  const checkpointInterval = pick('checkpoint interval', [4, 2, 2, 64]);
  return {
    group: GROUP,
    self,
    nodes,
    clients: [...CORRECT_CLIENTS, FAULTY_CLIENT],
    keys: drawBehaviours(self, nodes, draw),
    authentication: pick('authentication', ['mac', 'signed'] as const),
    retransmitTicks: 40 as Ticks,
    viewChangeTicks: pick('view-change timeout', [120, 80]) as Ticks,
    clockSkewTicks: 200 as Ticks,
    checkpointInterval,
    logWindow: checkpointInterval * pick('checkpoints in the window', [4, 2]),
    pipelineMax: pick('pipeline', [4, 1, 2]),
    batchRequestsMax: pick('batch size', [16, 1, 2]),
    sessionsMax: pick('sessions', [8, 8, 1]),
    chunkBytes: pick('chunk size', [1 << 16, 100, 400]),
  };
}

/** Up to f consecutive replicas are Byzantine, so that consecutive primaries can fail. They share one or two behaviours. */
function drawBehaviours(self: NodeId, nodes: readonly NodeId[], draw: DrawOption): Behaviour[] {
  const count = draw('byzantine replicas', 5) === 0 ? 0 : faultsOf(nodes);
  const first = Math.max(0, draw('first byzantine replica', nodes.length + 1) - 1);
  const drawn = [
    BEHAVIOURS[draw('behaviour', BEHAVIOURS.length)],
    BEHAVIOURS[draw('second behaviour', 2 * BEHAVIOURS.length)],
  ];
  const isByzantine = (nodes.indexOf(self) - first + nodes.length) % nodes.length < count;
  return isByzantine ? drawn.filter((behaviour) => behaviour !== undefined) : [];
}

/** The stand-in cryptography needs no keys, so the `keys` option carries the replica's behaviours. */
function behavioursOf({ keys }: PbftSettings): readonly Behaviour[] {
  return keys as Behaviour[];
}

/** A replica that is short of memory gives no snapshot, although the others may. */
function withShortage(event: Event<Pbft>, out: Effects<Pbft>): Event<Pbft> {
  if (event.kind !== 'applied' || event.result.kind !== 'snapshot' || event.now >= SAFETY_TICKS) return event;
  if (SHORTAGE_PERCENT.value === 0 || out.choose('short of memory', 100) < 100 - SHORTAGE_PERCENT.value) return event;
  return { ...event, result: { kind: 'snapshot', data: new Uint8Array(), failure: 'lacks the memory' } };
}

export function simulatedCore(rules: Rules = RULES): Core<SimulatedPbft> {
  const cryptographyOf = ({ self }: PbftSettings) => standInCryptography(self);
  const correct = pbftWith(cryptographyOf, rules);
  const core = byzantine(cryptographyOf, behavioursOf, { core: correct });
  return {
    ...core,
    // The drawn interval stands for the default, so checkpoints are skipped if the seed makes the machine's state count as large.
    init: (options, durable) => Object.assign(core.init(options, durable), { consents: new Map() }),
    step(state, event, out) {
      if (event.kind === 'request' && event.request.kind === 'report') return;
      const inner = out as Effects<Pbft>;
      if (isExplored(state.settings)) return exploredStep(correct, state, event as Event<Pbft>, inner);
      const isByzantine = behavioursOf(state.settings).length > 0;
      if (event.kind === 'request' && event.request.kind === 'progress')
        return out.reply(event.id, {
          kind: 'progress',
          index: isByzantine || !isMember(state) ? Number.MAX_SAFE_INTEGER : state.index,
        });
      if (isByzantine) {
        if (event.kind === 'start') out.indicate({ kind: 'byzantine' });
        return core.step(state, event as Event<Pbft>, inner);
      }
      const { settings } = state;
      const epoch = epochOf(settings);
      if (event.kind === 'request' && event.request.kind === 'group')
        return out.reply(event.id, { kind: 'group', group: state.founding ?? settings });
      if (event.kind === 'start') out.indicate({ kind: 'correct', nodes: (state.founding ?? settings).nodes });
      const ignore = (reason: string): void => {
        // With signatures, every backup can authenticate the requests that a correct primary orders.
        const isForged = settings.authentication === 'signed' && reason === 'batch with an unauthenticated request';
        const isInvalid = event.kind === 'message' && (isForged || /^(invalid|corrupt) /.test(reason));
        out.indicate({ kind: 'ignored', reason, blamed: (isInvalid && decode(event.message, GROUP)?.sender) || null });
      };
      // Votes are broadcast, so it is enough to decode the frames for one recipient.
      const watched = settings.nodes[settings.self === settings.nodes[0] ? 1 : 0];
      const send = (to: NodeId, bytes: Uint8Array): void => {
        out.send(to, bytes);
        const frame = to === watched ? decode(bytes, GROUP) : undefined;
        if (frame?.sender !== state.settings.self || !('digest' in frame.message && 'view' in frame.message)) return;
        const { kind: vote, view, sequence, digest } = frame.message;
        // A vote that waited for the disk may belong to the previous epoch.
        if (epoch === 0 ? epochOf(state.settings) > 0 : !isAuthentic(frame, inEpoch(standInCryptography(to), epoch)))
          return;
        out.indicate({ kind: 'sent', vote, epoch, view, sequence, digest });
      };
      const indicate: Effects<Pbft>['indicate'] = (each) =>
        out.indicate(
          each.kind === 'equivocation-detected' && epoch > 0 ? { kind: 'accused', replica: each.proof.replica } : each,
        );
      core.step(state, withShortage(event as Event<Pbft>, inner), intercept(inner, { send, ignore, indicate }));
    },
  };
}
