/** The simulated replicas: their options, which of them are Byzantine, and what they report to the observer. */
import type {
  Authentication,
  Pbft,
  PbftIndication,
  PbftOptions,
  PbftReply,
  PbftRequest,
  PbftSettings,
} from '@troupe/pbft';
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
} from '@troupe/pbft/testing';
import type { Core, Effects, NodeId, Ticks } from '@troupe/protocol';
import type { DrawOption } from '@troupe/sim';

export const GROUP = 'sim';
export const CORRECT_CLIENTS = ['alice', 'bob'] as const;
export const FAULTY_CLIENT = 'mallory';

/** What a simulated client tells the observer. It travels as a request, which the replica ignores. */
export type Report =
  | { readonly kind: 'completed'; readonly operation: number | null; readonly result: number; readonly atLeast: number }
  | { readonly kind: 'session-expired' }
  | { readonly kind: 'finished' };

/** What a simulated replica tells the observer, in addition to its own indications. */
type Probe =
  | { readonly kind: 'byzantine' }
  | {
      readonly kind: 'sent';
      readonly vote: 'pre-prepare' | 'prepare' | 'commit';
      readonly view: number;
      readonly sequence: number;
      readonly digest: string;
    }
  | { readonly kind: 'ignored'; readonly reason: string };

export type SimulatedPbft = Omit<Pbft, 'Request' | 'Reply' | 'Indication'> & {
  Request: PbftRequest | { readonly kind: 'report'; readonly report: Report } | { readonly kind: 'authentication' };
  Reply: PbftReply | { readonly kind: 'authentication'; readonly authentication: Authentication };
  Indication: PbftIndication | Probe;
};

export function faultsOf(nodes: readonly NodeId[]): number {
  return Math.floor((nodes.length - 1) / 3);
}

export function replicaOptions(self: NodeId, nodes: readonly NodeId[], draw: DrawOption): PbftOptions {
  const pick = <T>(label: string, values: readonly T[]): T => values[draw(label, values.length)] as T;
  const checkpointInterval = pick('checkpoint interval', [4, 2, 8, 64]);
  return {
    group: GROUP,
    self,
    nodes,
    clients: [...CORRECT_CLIENTS, FAULTY_CLIENT],
    keys: drawBehaviours(self, nodes, draw),
    authentication: pick('authentication', ['mac', 'signed'] as const),
    retransmitTicks: 30 as Ticks,
    viewChangeTicks: pick('view-change timeout', [120, 60]) as Ticks,
    clockSkewTicks: 200 as Ticks,
    checkpointInterval,
    logWindow: checkpointInterval * pick('checkpoints in the window', [4, 2]),
    pipelineMax: pick('pipeline', [4, 1, 2]),
    batchRequestsMax: pick('batch size', [16, 1, 2]),
    sessionsMax: pick('sessions', [8, 8, 8, 2]),
    chunkBytes: pick('chunk size', [1 << 16, 100]),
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
export function behavioursOf({ keys }: PbftSettings): readonly Behaviour[] {
  return keys as Behaviour[];
}

export function simulatedCore(rules: Rules = RULES): Core<SimulatedPbft> {
  const cryptographyOf = ({ self }: PbftSettings) => standInCryptography(self);
  const core = byzantine(cryptographyOf, behavioursOf, { core: pbftWith(cryptographyOf, rules) });
  return {
    ...core,
    step(state, event, out) {
      if (event.kind === 'request' && event.request.kind === 'report') return;
      if (event.kind === 'request' && event.request.kind === 'authentication') {
        return out.reply(event.id, { kind: 'authentication', authentication: state.settings.authentication });
      }
      const inner = out as Effects<Pbft>;
      const step = (effects: Effects<Pbft>) => core.step(state, event as Parameters<typeof core.step>[1], effects);
      if (behavioursOf(state.settings).length > 0) {
        if (event.kind === 'start') out.indicate({ kind: 'byzantine' });
        return step(inner);
      }
      const send = (to: NodeId, bytes: Uint8Array): void => {
        out.send(to, bytes);
        const frame = decode(bytes, GROUP);
        if (frame?.sender !== state.settings.self || !('digest' in frame.message && 'view' in frame.message)) return;
        const { kind: vote, view, sequence, digest } = frame.message;
        out.indicate({ kind: 'sent', vote, view, sequence, digest });
      };
      step(intercept(inner, { send, ignore: (reason) => out.indicate({ kind: 'ignored', reason }) }));
    },
  };
}
