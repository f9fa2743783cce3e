/** Single-decree Paxos, also called the Synod protocol. */
import {
  assertOption,
  type Core,
  type Effects,
  type Event,
  type NodeId,
  type RequestId,
  type Shape,
  type Ticks,
  ticks,
} from '@troupe/protocol';
import { acceptorsIn, type Ballot, ballotAbove, isCount, type RoleOptions, type Roles, rolesOf } from './roles.ts';

/** The options of `singleDecreePaxos`. */
export interface SingleDecreeOptions extends RoleOptions {
  /** The interval of retransmissions, and the unit of the random pause after a rejected ballot. @units ticks @default 50 */
  readonly retryTicks?: Ticks;
}

/** @internal */
interface Vote<V> {
  readonly ballot: Ballot;
  readonly value: V;
}

/** A message of single-decree Paxos. */
export type SingleDecreeMessage<V> =
  | { readonly kind: 'prepare'; readonly ballot: Ballot }
  | { readonly kind: 'promise'; readonly ballot: Ballot; readonly accepted: Vote<V> | null }
  | { readonly kind: 'accept'; readonly ballot: Ballot; readonly value: V }
  | { readonly kind: 'accepted'; readonly ballot: Ballot; readonly value: V }
  /** The acceptor has promised this higher ballot. */
  | { readonly kind: 'nack'; readonly ballot: Ballot }
  /** Asks the trusted leader to propose a value. */
  | { readonly kind: 'forward'; readonly value: V }
  /** Asks for the chosen value. */
  | { readonly kind: 'query' }
  | { readonly kind: 'chosen'; readonly value: V };

/** @internal */
interface Durable<V> {
  /** The highest ballot that this node has promised or started. */
  promised: Ballot;
  accepted: Vote<V> | null;
  chosen: { readonly value: V } | null;
}

/** @internal */
interface State<V> extends Durable<V> {
  readonly roles: Roles;
  readonly retryTicks: Ticks;
  /** The value that this node proposes if it is free to choose. */
  wanted: { readonly value: V } | null;
  /** The ballot that this node is conducting. `proposal` is null in phase 1. */
  round: { readonly ballot: Ballot; readonly promises: Map<NodeId, Vote<V> | null>; proposal: Vote<V> | null } | null;
  highestSeen: Ballot;
  /** The number of this node's ballots that were rejected. */
  rejections: number;
  /** Identifies the latest record, unless a write has failed since. */
  saved: string | null;
  /** The highest ballot in which each acceptor is known to have voted. */
  readonly votes: Map<NodeId, Ballot>;
  /** The leader according to the layer below. Null lets every proposer start ballots. */
  leader: NodeId | null;
  readonly waiting: RequestId[];
}

/** The shape of the core that `singleDecreePaxos` returns. */
export type SingleDecreePaxos<V> = Shape<{
  Options: SingleDecreeOptions;
  Durable: Durable<V>;
  State: State<V>;
  Message: SingleDecreeMessage<V>;
  Timer: 'retry';
  Token: 'state';
  Record: Durable<V>;
  Request: { readonly kind: 'propose'; readonly value: V } | { readonly kind: 'learn' };
  Reply:
    | { readonly kind: 'chosen'; readonly value: V }
    | { readonly kind: 'rejected'; readonly reason: 'not-a-proposer' | 'too-many-outstanding' };
  Indication: { readonly kind: 'chosen'; readonly value: V };
  LowerIndication: { readonly kind: 'trust'; readonly leader: NodeId };
}>;

type Out<V> = Effects<SingleDecreePaxos<V>>;

const WAITING_MAX = 1_024;

/**
 * Creates a core that chooses one of the proposed values. Both `propose` and `learn` are answered with that value.
 *
 * Nodes may crash and recover from their records, and links may lose, duplicate and reorder messages. Competing
 * proposers pause for a random time, which ends a duel unless the schedule is adversarial. Stack the core on an eventual
 * leader detector to let only the leader start ballots. The detector must trust a proposer.
 *
 * @paper Lamport: Paxos made simple (2001)
 * @example
 * ```ts
 * export const Decree = defineCore(import.meta, 'Decree', singleDecreePaxos<string>(), { startsAlone: true });
 * ```
 */
export function singleDecreePaxos<V>(): Core<SingleDecreePaxos<V>> {
  return {
    name: 'single-decree-paxos',
    init(options, durable = { promised: 0, accepted: null, chosen: null }) {
      const { retryTicks = ticks(50) } = options;
      assertOption(isCount(retryTicks) && retryTicks > 0, 'retryTicks to be a positive integer', retryTicks);
      const volatile = {
        wanted: null,
        round: null,
        highestSeen: 0,
        rejections: 0,
        saved: null,
        votes: new Map(),
        leader: null,
        waiting: [],
      };
      return { roles: rolesOf(options), retryTicks, ...durable, ...volatile };
    },
    step,
    fold: (_durable, record) => ({ ...record }),
    rejectsOlderCopy: true,
  };
}

function step<V>(state: State<V>, event: Event<SingleDecreePaxos<V>>, out: Out<V>): void {
  switch (event.kind) {
    case 'start':
      if (state.chosen !== null) out.indicate({ kind: 'chosen', value: state.chosen.value });
      return;
    case 'request':
      return onRequest(state, event.id, event.request, out);
    case 'message':
      if (!state.roles.nodes.includes(event.from) || !isMessage(event.message)) return out.ignore('an invalid message');
      return onMessage(state, event.from, event.message, out);
    case 'indication':
      state.leader = event.indication.leader;
      return drive(state, out);
    case 'timeout':
      return drive(state, out);
    case 'persist-failed':
      state.saved = null;
  }
}

function onRequest<V>(
  state: State<V>,
  id: RequestId | null,
  request: SingleDecreePaxos<V>['Request'],
  out: Out<V>,
): void {
  const { roles, chosen, waiting } = state;
  if (chosen !== null) return out.reply(id, { kind: 'chosen', value: chosen.value });
  if (request.kind === 'propose' && !roles.proposers.includes(roles.self))
    return out.reply(id, { kind: 'rejected', reason: 'not-a-proposer' });
  if (waiting.length === WAITING_MAX) return out.reply(id, { kind: 'rejected', reason: 'too-many-outstanding' });
  if (id !== null) waiting.push(id);
  // A repeated request must not cut the pause after a rejected ballot short.
  if (state.wanted !== null) return;
  if (request.kind === 'propose') state.wanted = { value: request.value };
  drive(state, out);
}

/** Sends the messages of the current phase, first or again. */
function drive<V>(state: State<V>, out: Out<V>): void {
  const { roles, wanted, leader } = state;
  if (state.chosen !== null || (wanted === null && state.waiting.length === 0)) return;
  out.setTimer('retry', state.retryTicks);
  if (wanted === null) {
    for (const node of roles.nodes) if (node !== roles.self) out.send(node, { kind: 'query' });
  } else if (leader !== null && leader !== roles.self) {
    state.round = null;
    out.send(leader, { kind: 'forward', value: wanted.value });
  } else if (state.round?.proposal != null) {
    for (const node of roles.acceptors) out.send(node, { kind: 'accept', ...state.round.proposal });
  } else {
    const ballot = state.round?.ballot ?? ballotAbove(roles, Math.max(state.promised, state.highestSeen));
    state.round ??= { ballot, promises: new Map(), proposal: null };
    // The ballot is durable before it is used, so that a restart cannot propose a second value in it.
    state.promised = Math.max(state.promised, ballot);
    save(state, out);
    for (const node of roles.acceptors) out.send(node, { kind: 'prepare', ballot }, 'state');
  }
}

function onMessage<V>(state: State<V>, from: NodeId, message: SingleDecreeMessage<V>, out: Out<V>): void {
  const { roles, chosen } = state;
  if (chosen !== null) {
    if (['prepare', 'accept', 'forward', 'query'].includes(message.kind))
      out.send(from, { kind: 'chosen', value: chosen.value });
    return;
  }
  switch (message.kind) {
    case 'prepare':
    case 'accept':
      if (message.ballot < state.promised) return out.send(from, { kind: 'nack', ballot: state.promised });
      state.promised = message.ballot;
      if (message.kind === 'accept') state.accepted = { ballot: message.ballot, value: message.value };
      save(state, out);
      if (message.kind === 'accept')
        for (const node of roles.nodes) out.send(node, { ...message, kind: 'accepted' }, 'state');
      else out.send(from, { kind: 'promise', ballot: message.ballot, accepted: state.accepted }, 'state');
      return;
    case 'promise':
      return onPromise(state, from, message.ballot, message.accepted, out);
    case 'accepted': {
      state.votes.set(from, Math.max(message.ballot, state.votes.get(from) ?? 0));
      const voters = [...state.votes].filter(([, ballot]) => ballot === message.ballot).map(([node]) => node);
      if (acceptorsIn(roles, voters) >= roles.phase2Quorum) learn(state, message.value, out);
      return;
    }
    case 'nack':
      state.highestSeen = Math.max(state.highestSeen, message.ballot);
      if (state.round === null || message.ballot <= state.round.ballot) return out.ignore('a stale nack');
      state.round = null;
      state.rejections++;
      return out.setTimer(
        'retry',
        ticks(1 + out.choose('backoff', state.retryTicks * 2 ** Math.min(state.rejections, 4))),
      );
    case 'forward':
      if (state.wanted !== null || !roles.proposers.includes(roles.self)) return;
      state.wanted = { value: message.value };
      return drive(state, out);
    case 'chosen':
      return learn(state, message.value, out);
    case 'query':
      return;
  }
}

function onPromise<V>(state: State<V>, from: NodeId, ballot: Ballot, accepted: Vote<V> | null, out: Out<V>): void {
  const { round, roles, wanted } = state;
  if (round?.ballot !== ballot || round.proposal !== null || wanted === null) return out.ignore('a stale promise');
  round.promises.set(from, accepted);
  if (acceptorsIn(roles, round.promises.keys()) < roles.phase1Quorum) return;
  // The value of the highest vote may have been chosen already, so it takes precedence.
  let highest: Vote<V> = { ballot: 0, value: wanted.value };
  for (const vote of round.promises.values()) if (vote !== null && vote.ballot > highest.ballot) highest = vote;
  round.proposal = { ballot, value: highest.value };
  drive(state, out);
}

function learn<V>(state: State<V>, value: V, out: Out<V>): void {
  state.chosen = { value };
  save(state, out);
  out.cancelTimer('retry');
  for (const id of state.waiting.splice(0)) out.reply(id, { kind: 'chosen', value });
  out.indicate({ kind: 'chosen', value });
}

/**
 * Every record holds the whole durable state, so a failed write is repaired by the next one. An unchanged state is not
 * written again, because retransmissions would otherwise keep a slow disk busy, and the replies waiting, forever.
 */
function save<V>(state: State<V>, out: Out<V>): void {
  const { promised, accepted, chosen } = state;
  const version = `${promised} ${accepted?.ballot} ${chosen !== null}`;
  if (state.saved !== version) out.persist('state', { promised, accepted, chosen });
  state.saved = version;
}

function isMessage<V>(message: SingleDecreeMessage<V>): boolean {
  switch (message?.kind) {
    case 'promise':
      return isCount(message.ballot) && (message.accepted === null || isCount(message.accepted?.ballot));
    case 'prepare':
    case 'accept':
    case 'accepted':
    case 'nack':
      return isCount(message.ballot);
    default:
      return ['forward', 'query', 'chosen'].includes(message?.kind);
  }
}
