/** The coordinator of many transactions. It keeps nothing on disk: all its durable state is in the decision log. */
import {
  type Core,
  type Effects,
  type NodeId,
  type RequestId,
  type Shape,
  sortedIds,
  type Ticks,
  ticks,
} from '@troupe/protocol';
import { pauseAfter } from '@troupe/protocol/internal';
import type { Decision } from '../messages.ts';
import type { DecisionAnswer, DecisionCommand, DecisionResult, OpenTransaction } from './decision-log.ts';
import { type TransactionId, versionOf } from './horizon.ts';
import type { CommitProtocol, ParticipantReply, ParticipantReport, ParticipantRequest } from './messages.ts';

/** The options of `transactionCoordinator`. */
export interface CoordinatorOptions {
  /** The node that runs `decisionLog`. */
  readonly log: NodeId;
  /** The delay before the first retransmission. Later delays grow to 16 times as much. */
  readonly retryTicks: Ticks;
  /** The interval at which the coordinator looks for abandoned transactions. */
  readonly scanTicks: Ticks;
  /** Transactions below this id are known to be abandoned, so they are recovered without waiting for their timeouts. */
  readonly abandonedBelow: TransactionId;
  /** A participant that has left this many outcomes unacknowledged gets no new transactions. @default 1024 */
  readonly backlogMax?: number;
}

/** Asks a coordinator to run one transaction. */
export interface RunRequest {
  readonly protocol: CommitProtocol;
  /** The payload of each participant. */
  readonly parts: ReadonlyMap<NodeId, unknown>;
  /** How long to wait for the votes, and then again for the outcome and the acknowledgements. */
  readonly timeoutTicks: Ticks;
}

/** Makes a coordinator answer an earlier request now. It aborts the transaction if votes are still missing. */
export interface CancelRequest {
  readonly cancel: RequestId;
}

/** Why a transaction aborted. `participant` is null unless one voted no, did not vote or has a backlog. */
export interface AbortCause {
  readonly kind: 'vote' | 'timeout' | 'log-unavailable' | 'overloaded' | 'recovery' | 'cancelled' | 'closed';
  readonly participant: NodeId | null;
  readonly reason: string | null;
}

/** The reply to a `RunRequest`. */
export interface RunReply {
  /** Null if the transaction aborted before it got an id. */
  readonly id: TransactionId | null;
  readonly outcome: Decision | 'unknown';
  readonly cause: AbortCause | null;
  /** The participants that have not acknowledged the outcome yet. */
  readonly pending: readonly NodeId[];
  /** The participants that reported the opposite outcome. */
  readonly split: readonly NodeId[];
}

interface Running extends Omit<OpenTransaction, 'id' | 'decision'> {
  id: TransactionId | null;
  phase: 'beginning' | 'preparing' | 'precommitting' | 'inquiring' | 'deciding' | 'finishing';
  readonly parts: ReadonlyMap<NodeId, unknown> | null;
  /** Null once the caller has its reply, and in a recovered transaction. */
  caller: RequestId | null;
  /** The proposed decision while `deciding`, and the recorded one while `finishing`. */
  decision: Decision;
  /** Whether this transaction may commit, or may have committed. */
  mayCommit: boolean;
  cause: AbortCause | null;
  readonly reports: Map<NodeId, ParticipantReport['state']>;
  deadline: number;
  resendAt: number;
  attempts: number;
}

/** @internal */
interface CoordinatorState extends CoordinatorOptions {
  now: Ticks;
  readonly beginning: Map<RequestId, Running>;
  readonly running: Map<TransactionId, Running>;
  /** When each open transaction was first seen in a scan. */
  seen: Map<TransactionId, Ticks>;
  /** The version of the horizon that each known participant has acknowledged. */
  readonly horizons: Map<NodeId, string>;
  /** As of the last tick, the decided transactions without a caller. They do not count against `RUNNING_MAX`. */
  background: number;
  /** How many of those each participant has left unacknowledged, although they were sent repeatedly. */
  readonly backlogs: Map<NodeId, number>;
  isTicking: boolean;
}

/** A message that a coordinator sends. */
export type CoordinatorCall = DecisionCommand | { readonly kind: 'scan' } | ParticipantRequest;

/** The shape of the `transactionCoordinator` core. */
export type TransactionCoordinator = Shape<{
  Options: CoordinatorOptions;
  State: CoordinatorState;
  Message: CoordinatorCall | DecisionResult | DecisionAnswer | ParticipantReply;
  Timer: 'tick' | 'scan';
  Request: RunRequest | CancelRequest;
  Reply: RunReply;
  Indication:
    | { readonly kind: 'recovering'; readonly id: TransactionId }
    | { readonly kind: 'split'; readonly id: TransactionId; readonly decision: Decision; readonly participant: NodeId };
}>;

type State = CoordinatorState;
type Out = Effects<TransactionCoordinator>;

const RUNNING_MAX = 16_384;
const BACKLOG_MAX = 1_024;
const BACKLOG_ATTEMPTS = 3;
const causeOf = (kind: AbortCause['kind']): AbortCause => ({ kind, participant: null, reason: null });

/**
 * Runs transactions with two-phase or three-phase commit, and recovers those that other coordinators have abandoned.
 * Any number of coordinators can share a decision log. A transaction is logged before any participant receives it, and
 * stays open until all have acknowledged its outcome.
 *
 * @paper Gray, Lamport: Consensus on transaction commit (2006), §3
 */
export const transactionCoordinator: Core<TransactionCoordinator> = {
  name: 'transaction-coordinator',
  init: (options) => ({
    ...options,
    now: ticks(0),
    beginning: new Map(),
    running: new Map(),
    seen: new Map(),
    horizons: new Map(),
    background: 0,
    backlogs: new Map(),
    isTicking: false,
  }),
  step(state, event, out) {
    state.now = event.now;
    if (event.kind === 'request') {
      if ('cancel' in event.request) onCancel(state, event.request.cancel, out);
      else onRun(state, event.id, event.request, out);
    } else if (event.kind === 'message') onMessage(state, event.from, event.message, out);
    else if (event.kind === 'timeout' && event.timer === 'tick') onTick(state, out);
    else {
      out.send(state.log, { kind: 'scan' });
      out.setTimer('scan', state.scanTicks);
    }
    if (state.isTicking || state.beginning.size + state.running.size === 0) return;
    state.isTicking = true;
    out.setTimer('tick', state.retryTicks);
  },
};

function onRun(state: State, caller: RequestId | null, { protocol, parts, timeoutTicks }: RunRequest, out: Out): void {
  if (caller === null) return out.ignore('a transaction without a caller');
  const transaction = track(state, { protocol, participants: sortedIds(parts.keys()), timeoutTicks }, parts, caller);
  const { backlogs, backlogMax = BACKLOG_MAX } = state;
  const behind = transaction.participants.find((name) => (backlogs.get(name) ?? 0) >= backlogMax);
  if (behind !== undefined || state.beginning.size + state.running.size - state.background >= RUNNING_MAX) {
    transaction.cause = { ...causeOf('overloaded'), participant: behind ?? null };
    return reply(transaction, out);
  }
  state.beginning.set(caller, transaction);
  enter(state, transaction, 'beginning', out);
}

function onCancel(state: State, caller: RequestId, out: Out): void {
  const beginning = state.beginning.get(caller);
  if (beginning !== undefined) return reject(state, beginning, 'cancelled', out);
  const transaction = state.running.values().find((one) => one.caller === caller);
  if (transaction === undefined) return out.ignore('the cancellation of an answered request');
  if (transaction.phase === 'preparing') {
    transaction.cause = causeOf('cancelled');
    propose(state, transaction, 'abort', out);
  }
  reply(transaction, out);
}

function track(
  state: State,
  { protocol, participants, timeoutTicks }: Omit<OpenTransaction, 'id' | 'decision'>,
  parts: Running['parts'],
  caller: RequestId | null,
): Running {
  for (const name of participants) if (!state.horizons.has(name)) state.horizons.set(name, '');
  return {
    id: null,
    phase: 'beginning',
    protocol,
    participants,
    timeoutTicks,
    parts,
    caller,
    decision: 'abort',
    mayCommit: false,
    cause: null,
    reports: new Map(),
    deadline: state.now + timeoutTicks,
    resendAt: 0,
    attempts: 0,
  };
}

function enter(state: State, transaction: Running, phase: Running['phase'], out: Out): void {
  if (transaction.phase === 'preparing') transaction.deadline = state.now + transaction.timeoutTicks;
  transaction.phase = phase;
  transaction.attempts = 0;
  send(state, transaction, out);
}

/** Sends the calls of the current phase that are unanswered. */
function send(state: State, transaction: Running, out: Out): void {
  const { phase, protocol, participants, timeoutTicks, decision, caller } = transaction;
  const id = transaction.id as TransactionId;
  transaction.resendAt = state.now + state.retryTicks * pauseAfter({ min: 1, max: 16 }, transaction.attempts++);
  if (phase === 'beginning')
    return out.send(state.log, { kind: 'begin', token: caller as RequestId, protocol, participants, timeoutTicks });
  if (phase === 'deciding') return out.send(state.log, { kind: 'decide', id, decision });
  const threePhase = protocol === 'three-phase' ? { participants, timeoutTicks } : null;
  const kind = phase === 'finishing' ? decision : phase === 'inquiring' ? 'inquire' : 'precommit';
  for (const name of unanswered(transaction)) {
    if (phase === 'preparing')
      out.send(name, { kind: 'prepare', id, payload: transaction.parts?.get(name), threePhase });
    else out.send(name, { kind, id });
  }
}

const isFinal = (state: ParticipantReport['state'] | undefined): boolean =>
  state === 'committed' || state === 'aborted' || state === 'forgotten';

function unanswered({ phase, participants, reports }: Running): NodeId[] {
  return participants.filter((name) => {
    const state = reports.get(name);
    if (phase === 'preparing') return state === undefined;
    return phase === 'precommitting' ? state !== 'precommitted' : !isFinal(state);
  });
}

function onMessage(state: State, from: NodeId, message: TransactionCoordinator['Message'], out: Out): void {
  switch (message.kind) {
    case 'begun': {
      const transaction = state.beginning.get(message.token);
      // A repeated `begin` has opened a second transaction, which recovery aborts.
      if (transaction === undefined) return out.ignore('a late answer');
      if (message.id === null) return reject(state, transaction, 'overloaded', out);
      state.beginning.delete(message.token);
      transaction.id = message.id;
      state.running.set(message.id, transaction);
      return enter(state, transaction, 'preparing', out);
    }
    case 'decided': {
      const transaction = state.running.get(message.id);
      if (transaction?.phase !== 'deciding') return out.ignore('a late answer');
      if (message.decision === null) {
        state.running.delete(message.id);
        return reply(transaction, out);
      }
      transaction.decision = message.decision;
      enter(state, transaction, 'finishing', out);
      return finishIfDone(state, transaction, out);
    }
    case 'report':
      return onReport(state, from, message, out);
    case 'voted-no': {
      const transaction = state.running.get(message.id);
      if (transaction?.phase !== 'preparing') return out.ignore('a late answer');
      transaction.cause = { kind: 'vote', participant: from, reason: message.reason };
      return propose(state, transaction, 'abort', out);
    }
    case 'forgot':
      state.horizons.set(from, message.version);
      return;
    case 'scanned':
      return onScanned(state, message, out);
  }
}

function onReport(state: State, from: NodeId, { id, state: reported, reason }: ParticipantReport, out: Out): void {
  const transaction = state.running.get(id);
  if (transaction === undefined || isFinal(transaction.reports.get(from))) return out.ignore('a late answer');
  const { phase, protocol, reports } = transaction;
  if (reported !== 'prepared' || !reports.has(from)) reports.set(from, reported);
  if (phase === 'finishing') return finishIfDone(state, transaction, out);
  if (phase === 'deciding') return;
  if (isFinal(reported)) {
    if (reason !== null) transaction.cause = { kind: 'vote', participant: from, reason };
    // Only in three-phase commit can a participant commit before the log has a decision.
    const isCommit = reported === 'committed' && protocol === 'three-phase';
    return propose(state, transaction, isCommit ? 'commit' : 'abort', out);
  }
  if (phase === 'inquiring' || unanswered(transaction).length > 0) return;
  transaction.mayCommit = true;
  if (phase === 'preparing' && protocol === 'three-phase') enter(state, transaction, 'precommitting', out);
  else propose(state, transaction, 'commit', out);
}

/** The participants receive the decision that the log returns, never the proposed one. */
function propose(state: State, transaction: Running, decision: Decision, out: Out): void {
  transaction.decision = decision;
  enter(state, transaction, 'deciding', out);
}

function finishIfDone(state: State, transaction: Running, out: Out): void {
  const pending = unanswered(transaction);
  // The caller does not wait for a participant that has already missed the vote.
  if (pending.every((name) => !transaction.reports.has(name))) reply(transaction, out);
  if (pending.length > 0) return;
  const id = transaction.id as TransactionId;
  const { decision } = transaction;
  for (const participant of splitOf(transaction)) out.indicate({ kind: 'split', id, decision, participant });
  state.running.delete(id);
  out.send(state.log, { kind: 'finish', id });
}

function splitOf({ participants, reports, decision }: Running): NodeId[] {
  return participants.filter((name) => reports.get(name) === (decision === 'commit' ? 'aborted' : 'committed'));
}

function onTick(state: State, out: Out): void {
  state.isTicking = false;
  state.background = 0;
  state.backlogs.clear();
  for (const transaction of [...state.beginning.values(), ...state.running.values()]) {
    const { phase } = transaction;
    if (phase === 'finishing' && transaction.caller === null) countBacklog(state, transaction);
    const isLate = state.now >= transaction.deadline;
    if (isLate && phase === 'beginning') reject(state, transaction, 'log-unavailable', out);
    else if (isLate && phase === 'preparing') {
      transaction.cause = { ...causeOf('timeout'), participant: unanswered(transaction)[0] ?? null };
      propose(state, transaction, 'abort', out);
    } else {
      if (isLate) reply(transaction, out);
      // After a precommit, the participants may commit on their own, so only they can abort.
      if (isLate && phase === 'precommitting') enter(state, transaction, 'inquiring', out);
      else if (state.now >= transaction.resendAt) send(state, transaction, out);
    }
  }
}

function countBacklog(state: State, transaction: Running): void {
  state.background++;
  if (transaction.attempts < BACKLOG_ATTEMPTS) return;
  for (const name of unanswered(transaction)) state.backlogs.set(name, (state.backlogs.get(name) ?? 0) + 1);
}

/** Returns the replies to the callers whose transactions have an id, for a coordinator that stops. */
export function repliesOnClose({ running }: State): Map<RequestId, RunReply> {
  const replies = new Map<RequestId, RunReply>();
  for (const [id, { caller }] of running)
    if (caller !== null) replies.set(caller, { id, outcome: 'unknown', cause: null, pending: [], split: [] });
  return replies;
}

function reject(state: State, transaction: Running, kind: AbortCause['kind'], out: Out): void {
  state.beginning.delete(transaction.caller as RequestId);
  transaction.cause = causeOf(kind);
  reply(transaction, out);
}

function reply(transaction: Running, out: Out): void {
  const { caller, id, phase, decision, mayCommit, cause } = transaction;
  if (caller === null) return;
  transaction.caller = null;
  const isLogged = phase === 'finishing';
  // Recovery never commits a transaction that its own coordinator has not tried to commit.
  const outcome = isLogged ? decision : mayCommit ? 'unknown' : 'abort';
  out.reply(caller, {
    id,
    outcome,
    cause: outcome === 'abort' ? (cause ?? causeOf('recovery')) : null,
    pending: id === null ? [] : unanswered(transaction),
    split: isLogged ? splitOf(transaction) : [],
  });
}

/** Taking over a transaction whose coordinator is only slow is safe, but may abort it needlessly. */
function onScanned(state: State, { next, open }: Extract<DecisionAnswer, { kind: 'scanned' }>, out: Out): void {
  const { now, seen } = state;
  state.seen = new Map(open.map(({ id }) => [id, seen.get(id) ?? now]));
  for (const found of open) {
    const { id, decision, protocol, timeoutTicks } = found;
    const age = now - (seen.get(id) ?? now);
    if (state.running.has(id) || !(id < state.abandonedBelow || age > (decision === null ? timeoutTicks : 0))) continue;
    const transaction = { ...track(state, found, null, null), id, decision: decision ?? 'abort' };
    state.running.set(id, transaction);
    out.indicate({ kind: 'recovering', id });
    enter(
      state,
      transaction,
      decision !== null ? 'finishing' : protocol === 'two-phase' ? 'deciding' : 'inquiring',
      out,
    );
  }
  const horizon = { next, open: new Set(open.map(({ id }) => id)) };
  for (const [name, version] of state.horizons)
    if (version !== versionOf(horizon)) out.send(name, { kind: 'forget', horizon });
}
