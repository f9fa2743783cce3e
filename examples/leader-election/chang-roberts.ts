/**
 * Leader election on a unidirectional ring (Chang and Roberts, "An improved algorithm for decentralized extrema-finding
 * in circular configurations of processes", 1979).
 *
 * A node starts an election by sending its id around the ring. Each node forwards a greater id and drops a smaller one,
 * nominating itself instead if it is not yet participating. Only the greatest id returns to its sender, which becomes
 * the leader and announces itself around the ring.
 *
 * The algorithm assumes that links neither lose nor duplicate messages and that no node crashes.
 */
import { type Core, type Effects, type NodeId, type RequestId, type Shape, unreachable } from 'troupe/protocol';

export interface ElectionState {
  readonly self: NodeId;
  readonly next: NodeId;
  /** Whether this node has nominated itself or forwarded a greater id in the current election. */
  isParticipant: boolean;
  leader: NodeId | null;
}

export type ElectionMessage =
  { readonly kind: 'candidate'; readonly id: NodeId } | { readonly kind: 'elected'; readonly id: NodeId };

export type Election = Shape<{
  /** The nodes in ring order, which is independent of the order of their ids. */
  Options: { readonly self: NodeId; readonly ring: readonly NodeId[] };
  State: ElectionState;
  Message: ElectionMessage;
  Request: { readonly kind: 'elect' };
  Reply: { readonly kind: 'called' };
  Indication: { readonly kind: 'leader'; readonly id: NodeId };
}>;

export type Verdict = 'elected' | 'pass on' | 'put forward' | 'swallow';

/** The decisions of the algorithm, which the injected bugs replace. */
export interface Decisions {
  /** Decides what to do with a received candidate. */
  judge(candidate: NodeId, state: ElectionState): Verdict;
  /** Whether to forward the announcement of a leader. */
  announces(leader: NodeId, state: ElectionState): boolean;
}

export const CHANG_ROBERTS: Decisions = {
  judge(candidate, { self, isParticipant }) {
    if (candidate === self) return 'elected';
    if (candidate > self) return 'pass on';
    return isParticipant ? 'swallow' : 'put forward';
  },
  announces: (leader, { self }) => leader !== self,
};

export function leaderElection(decisions: Decisions = CHANG_ROBERTS): Core<Election> {
  return {
    name: 'chang-roberts',
    init({ self, ring }) {
      const next = ring[(ring.indexOf(self) + 1) % ring.length] ?? self;
      return { self, next, isParticipant: false, leader: null };
    },
    step(state, event, out) {
      switch (event.kind) {
        case 'start':
          break;
        case 'request':
          onElect(state, event.id, out);
          break;
        case 'message':
          if (event.message.kind === 'candidate') onCandidate(state, event.message.id, decisions, out);
          else onElected(state, event.message.id, decisions, out);
          break;
      }
    },
  };
}

function onElect(state: ElectionState, client: RequestId | null, out: Effects<Election>): void {
  // If an election is in progress, use its result.
  if (!state.isParticipant) putForward(state, out);
  out.reply(client, { kind: 'called' });
}

function onCandidate(state: ElectionState, id: NodeId, decisions: Decisions, out: Effects<Election>): void {
  const verdict = decisions.judge(id, state);
  switch (verdict) {
    case 'elected':
      follow(state, id, out);
      out.send(state.next, { kind: 'elected', id });
      break;
    case 'pass on':
      state.isParticipant = true;
      out.send(state.next, { kind: 'candidate', id });
      break;
    case 'put forward':
      putForward(state, out);
      break;
    case 'swallow':
      out.ignore('a smaller candidate');
      break;
    default:
      unreachable(verdict);
  }
}

function onElected(state: ElectionState, id: NodeId, decisions: Decisions, out: Effects<Election>): void {
  // The leader's announcement has gone all the way around.
  if (id === state.self) return;
  follow(state, id, out);
  if (decisions.announces(id, state)) out.send(state.next, { kind: 'elected', id });
}

function putForward(state: ElectionState, out: Effects<Election>): void {
  state.isParticipant = true;
  out.send(state.next, { kind: 'candidate', id: state.self });
}

function follow(state: ElectionState, leader: NodeId, out: Effects<Election>): void {
  state.isParticipant = false;
  state.leader = leader;
  out.indicate({ kind: 'leader', id: leader });
}
