/**
 * Permission-based mutual exclusion (Ricart and Agrawala, "An optimal algorithm for mutual exclusion in computer
 * networks", 1981).
 *
 * A node stamps its request with its Lamport clock, and enters once all other nodes have granted it. A node that is
 * inside, or is waiting with an earlier request, defers its grant until it leaves. Requests are ordered by timestamp,
 * then by node id.
 *
 * The algorithm assumes that links neither lose nor duplicate messages and that no node crashes. Messages may be
 * reordered.
 */
import { type Core, type Effects, type NodeId, type RequestId, type Shape, sortedIds } from 'troupe/protocol';

/** The position of a request in the total order. */
export interface Stamp {
  readonly clock: number;
  readonly node: NodeId;
}

export interface MutexState {
  readonly self: NodeId;
  readonly others: readonly NodeId[];
  /** Lamport's clock. */
  clock: number;
  phase: 'outside' | 'wanting' | 'inside';
  /** The stamp of this node's current request. */
  stamp: Stamp | null;
  /** The nodes that have not granted the request yet. */
  missing: NodeId[];
  /** The nodes whose requests are deferred until this node leaves. */
  deferred: NodeId[];
  /** The client request to answer on entering. */
  client: RequestId | null;
}

export type MutexMessage = { readonly kind: 'request'; readonly clock: number } | { readonly kind: 'grant' };

export type Mutex = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: MutexState;
  Message: MutexMessage;
  Request: { readonly kind: 'enter' } | { readonly kind: 'leave' };
  Reply: { readonly kind: 'entered' | 'left' | 'not inside' | 'one at a time' };
}>;

/** The decisions of the algorithm, which the injected bugs replace. */
export interface Decisions {
  comesFirst(one: Stamp, other: Stamp): boolean;
  defers(state: MutexState, request: Stamp, comesFirst: Decisions['comesFirst']): boolean;
  /** Returns the clock after receiving the timestamp `seen`. */
  witness(clock: number, seen: number): number;
  /** Returns the nodes to send grants to on leaving. */
  released(deferred: readonly NodeId[]): readonly NodeId[];
}

export const RICART_AGRAWALA: Decisions = {
  comesFirst: (one, other) => one.clock < other.clock || (one.clock === other.clock && one.node < other.node),
  defers: (state, request, comesFirst) =>
    state.phase === 'inside' || (state.phase === 'wanting' && state.stamp !== null && comesFirst(state.stamp, request)),
  witness: (clock, seen) => Math.max(clock, seen),
  released: (deferred) => deferred,
};

export function mutualExclusion(decisions: Decisions = RICART_AGRAWALA): Core<Mutex> {
  return {
    name: 'ricart-agrawala',
    init({ self, nodes }) {
      const others = sortedIds(nodes).filter((node) => node !== self);
      return { self, others, clock: 0, phase: 'outside', stamp: null, missing: [], deferred: [], client: null };
    },
    step(state, event, out) {
      switch (event.kind) {
        case 'start':
          break;
        case 'request':
          if (event.request.kind === 'enter') onEnter(state, event.id, out);
          else onLeave(state, event.id, decisions, out);
          break;
        case 'message':
          if (event.message.kind === 'grant') onGrant(state, event.from, out);
          else onRequest(state, { clock: event.message.clock, node: event.from }, decisions, out);
          break;
      }
    },
  };
}

function onEnter(state: MutexState, client: RequestId | null, out: Effects<Mutex>): void {
  if (state.phase !== 'outside') {
    out.reply(client, { kind: 'one at a time' });
    return;
  }
  state.clock++;
  state.phase = 'wanting';
  state.stamp = { clock: state.clock, node: state.self };
  state.client = client;
  state.missing = [...state.others];
  for (const other of state.others) out.send(other, { kind: 'request', clock: state.clock });
  enterIfGranted(state, out);
}

function onRequest(state: MutexState, request: Stamp, decisions: Decisions, out: Effects<Mutex>): void {
  state.clock = decisions.witness(state.clock, request.clock);
  if (decisions.defers(state, request, decisions.comesFirst)) state.deferred.push(request.node);
  else out.send(request.node, { kind: 'grant' });
}

function onGrant(state: MutexState, from: NodeId, out: Effects<Mutex>): void {
  if (!state.missing.includes(from)) {
    out.ignore('a grant that nobody waits for');
    return;
  }
  state.missing = state.missing.filter((node) => node !== from);
  enterIfGranted(state, out);
}

function enterIfGranted(state: MutexState, out: Effects<Mutex>): void {
  if (state.phase !== 'wanting' || state.missing.length > 0) return;
  state.phase = 'inside';
  out.reply(state.client, { kind: 'entered' });
}

function onLeave(state: MutexState, client: RequestId | null, decisions: Decisions, out: Effects<Mutex>): void {
  if (state.phase !== 'inside') {
    out.reply(client, { kind: 'not inside' });
    return;
  }
  state.phase = 'outside';
  state.stamp = null;
  state.client = null;
  for (const other of decisions.released(state.deferred)) out.send(other, { kind: 'grant' });
  state.deferred = [];
  out.reply(client, { kind: 'left' });
}
