/**
 * A participant in many transactions, which calls the application's `prepare`, `commit` and `abort` hooks. It writes each
 * new phase of a transaction, and calls a hook or answers the coordinator only when that write is durable.
 */
import { type Core, type Effects, type NodeId, type RequestId, type Shape, type Ticks, ticks } from '@troupe/protocol';
import { pauseAfter } from '@troupe/protocol/internal';
import type { Decision } from '../messages.ts';
import {
  isTerminationMessage,
  onTerminationMessage,
  onTerminationTimeout,
  precommit,
  type Termination,
  type TerminationMessage,
  terminationOf,
} from '../three-phase/termination.ts';
import {
  dropFinished,
  FIRST_HORIZON,
  type Horizon,
  isFinished,
  merged,
  type TransactionId,
  versionOf,
} from './horizon.ts';
import { type ParticipantReply, type ParticipantRequest, report } from './messages.ts';

type Phase = 'preparing' | 'prepared' | 'precommitted' | 'committing' | 'aborting' | 'committed' | 'aborted';
/** @internal */
type Prepare = Extract<ParticipantRequest, { kind: 'prepare' }>;

/** @internal The whole durable state of one transaction, so a failed write is repaired by the next one. */
interface Entry extends Pick<Prepare, 'id' | 'globalId' | 'payload' | 'threePhase'> {
  readonly phase: Phase;
  readonly reason: string | null;
  /** The values that the `prepare` hook has left for the other hooks. */
  readonly memo?: readonly string[];
}

interface Transaction {
  entry: Entry;
  /** The latest phase that is durable. */
  durable: Phase | null;
  /** The number of writes in flight. */
  writes: number;
  /** The hook that is running. */
  calling: Hook | null;
  failures: number;
  readonly waiting: RequestId[];
  termination: Termination | null;
}

/** @internal */
type Hook = 'prepare' | Decision;

/** @internal */
interface State {
  readonly self: NodeId;
  readonly retryTicks: Ticks;
  horizon: Horizon;
  readonly transactions: Map<TransactionId, Transaction>;
}

/** The shape of the `transactionParticipant` core. */
export type TransactionParticipant = Shape<{
  /** `retryTicks` is the first delay after a failed hook or write. Later delays grow to 64 times as much. */
  Options: { readonly self: NodeId; readonly retryTicks: Ticks };
  Durable: { horizon: Horizon; readonly entries: Map<TransactionId, Entry> };
  State: State;
  Message: { readonly id: TransactionId; readonly message: TerminationMessage };
  Timer: `${'retry' | 'terminate' | 'vote'} ${TransactionId}`;
  /** The id of a transaction, or 0 for a write of the horizon. */
  Token: number;
  Record: Entry | Horizon;
  Request: ParticipantRequest;
  Reply: ParticipantReply;
  /** The transaction was aborted while its `prepare` hook is running. */
  Indication: { readonly kind: 'cancel'; readonly id: TransactionId };
  LowerRequest: { readonly hook: Hook } & Pick<Entry, 'id' | 'globalId' | 'payload' | 'memo'>;
  /** Null if the hook succeeded. A failure of `prepare` is a no vote. */
  LowerReply: { readonly failure: string | null } & Pick<Entry, 'memo'>;
}>;

type Out = Effects<TransactionParticipant>;

const WAITING_MAX = 8;
const DECISIONS: Partial<Record<Phase, Decision>> = {
  committing: 'commit',
  committed: 'commit',
  aborting: 'abort',
  aborted: 'abort',
};

/**
 * The participant for `transactionCoordinator`. For each transaction it calls `prepare` at most once, and then `commit`
 * or `abort` until that succeeds, also across restarts. It never runs two hooks of one transaction concurrently.
 */
export const transactionParticipant: Core<TransactionParticipant> = {
  name: 'transaction-participant',
  init({ self, retryTicks }, durable) {
    const transactions = new Map<TransactionId, Transaction>();
    for (const [id, entry] of durable?.entries ?? []) transactions.set(id, transactionOf(entry, entry.phase));
    return { self, retryTicks, horizon: durable?.horizon ?? FIRST_HORIZON, transactions };
  },
  step(state, event, out) {
    if (event.kind === 'start') {
      for (const transaction of state.transactions.values()) recover(state, transaction, out);
      return;
    }
    if (event.kind === 'request') return onRequest(state, event.id, event.request, out);
    if (event.kind === 'message') return onMessage(state, event.from, event.message, out);
    if (event.kind === 'persist-failed') out.forget(event.token);
    const id = event.kind === 'timeout' ? Number(event.timer.split(' ')[1]) : event.token;
    const transaction = state.transactions.get(id);
    if (transaction === undefined) return;
    if (event.kind === 'replied') return onReturned(state, transaction, event.reply, out);
    if (event.kind === 'timeout' && event.timer.startsWith('terminate')) return terminate(transaction, out);
    if (event.kind === 'timeout' && event.timer.startsWith('vote')) return voteNo(transaction, out);
    if (event.kind !== 'timeout' && --transaction.writes > 0) return;
    if (event.kind === 'persist-failed') return retryLater(state, transaction, out);
    if (event.kind === 'persisted') transaction.durable = transaction.entry.phase;
    if (event.kind === 'persisted' && transaction.durable === 'aborting') awaitAbort(state, transaction, out);
    proceed(transaction, out);
  },
  fold(durable = { horizon: FIRST_HORIZON, entries: new Map() }, record) {
    if ('phase' in record) durable.entries.set(record.id, record);
    else {
      durable.horizon = record;
      dropFinished(durable.entries, record);
    }
    return durable;
  },
};

function transactionOf(entry: Entry, durable: Phase | null): Transaction {
  return { entry, durable, writes: 0, calling: null, failures: 0, waiting: [], termination: null };
}

function recover(state: State, transaction: Transaction, out: Out): void {
  const { id, phase, threePhase } = transaction.entry;
  // The hook may have done part of its work, and no vote was sent.
  if (phase === 'preparing') return become(transaction, 'aborting', out, 'the participant restarted while it prepared');
  if (threePhase === null || (phase !== 'prepared' && phase !== 'precommitted')) return proceed(transaction, out);
  transaction.termination = terminationOf(state.self, threePhase.participants, phase);
  out.setTimer(`terminate ${id}`, state.retryTicks);
}

function onRequest(state: State, caller: RequestId | null, request: ParticipantRequest, out: Out): void {
  if (request.kind === 'forget') {
    state.horizon = merged(state.horizon, request.horizon);
    dropFinished(state.transactions, state.horizon);
    out.persist(0, state.horizon);
    return out.reply(caller, { kind: 'forgot', version: versionOf(request.horizon) });
  }
  const { id, kind } = request;
  if (isFinished(state.horizon, id)) return out.reply(caller, report(id, 'forgotten'));
  const transaction = state.transactions.get(id) ?? open(state, id, kind === 'prepare' ? request : null, out);
  const { entry, termination, waiting } = transaction;
  if (kind === 'commit' || kind === 'abort') decide(transaction, kind, out);
  else if (kind === 'inquire' && entry.phase === 'preparing') decide(transaction, 'abort', out);
  else if (kind === 'precommit' && entry.phase === 'prepared' && termination !== null && precommit(termination))
    become(transaction, 'precommitted', out);
  if (waiting.length === WAITING_MAX) out.reply(waiting.shift() ?? null, { kind: 'superseded' });
  if (caller !== null) waiting.push(caller);
  if (kind === 'prepare' && transaction.durable === 'aborting') voteNo(transaction, out);
  else answer(transaction, out);
}

/** The no vote usually doubles as the acknowledgement of the abort. It waits only briefly for the `abort` hook. */
function awaitAbort({ retryTicks }: State, { entry, waiting }: Transaction, out: Out): void {
  if (entry.reason !== null && waiting.length > 0) out.setTimer(`vote ${entry.id}`, ticks(2 * retryTicks));
}

function voteNo({ entry: { id, phase, reason }, waiting }: Transaction, out: Out): void {
  if (phase !== 'aborting' || reason === null) return;
  for (const caller of waiting.splice(0)) out.reply(caller, { kind: 'voted-no', id, reason });
}

/** Anything but `prepare` opens the transaction as aborted, so that a late `prepare` is rejected. */
function open(state: State, id: TransactionId, prepare: Prepare | null, out: Out): Transaction {
  const { globalId, payload, threePhase = null } = prepare ?? {};
  const phase = prepare === null ? 'aborted' : 'preparing';
  const entry: Entry = { id, phase, payload, threePhase, reason: null };
  const transaction = transactionOf(globalId === undefined ? entry : { ...entry, globalId }, null);
  state.transactions.set(id, transaction);
  write(transaction, out);
  return transaction;
}

function onMessage(state: State, from: NodeId, envelope: TransactionParticipant['Message'], out: Out): void {
  const { id, message } = envelope;
  if (!isTerminationMessage(message) || isFinished(state.horizon, id)) return out.ignore('a stale or invalid message');
  const transaction = state.transactions.get(id) ?? open(state, id, null, out);
  const { durable, termination } = transaction;
  const decision = durable === null ? undefined : DECISIONS[durable];
  const send = (to: NodeId, reply: TerminationMessage): void => out.send(to, { id, message: reply });
  if (message.kind === 'decision') decide(transaction, message.decision, out);
  else if (decision !== undefined) send(from, { kind: 'decision', decision });
  else if (termination !== null) onTerminationMessage(termination, from, message, send);
  else if (transaction.entry.phase === 'preparing') decide(transaction, 'abort', out);
}

function terminate(transaction: Transaction, out: Out): void {
  const { termination, entry } = transaction;
  const { id, threePhase } = entry;
  if (termination === null || threePhase === null) return;
  out.setTimer(`terminate ${id}`, threePhase.timeoutTicks);
  const decision = onTerminationTimeout(termination, (to, message) => out.send(to, { id, message }));
  if (decision !== undefined) decide(transaction, decision, out);
}

function decide(transaction: Transaction, decision: Decision, out: Out): void {
  const { id, phase } = transaction.entry;
  if (DECISIONS[phase] !== undefined) return;
  if (transaction.calling === 'prepare') out.indicate({ kind: 'cancel', id });
  if (transaction.termination !== null) out.cancelTimer(`terminate ${id}`);
  become(transaction, decision === 'commit' && phase !== 'preparing' ? 'committing' : 'aborting', out);
}

function onReturned(
  state: State,
  transaction: Transaction,
  reply: TransactionParticipant['LowerReply'],
  out: Out,
): void {
  const { failure, memo } = reply;
  const { calling, entry } = transaction;
  const { id, phase, threePhase } = entry;
  transaction.calling = null;
  if (calling !== 'prepare') {
    if (failure !== null) return retryLater(state, transaction, out);
    transaction.entry = { ...entry, payload: null, threePhase: null };
    return become(transaction, calling === 'commit' ? 'committed' : 'aborted', out);
  }
  if (phase !== 'preparing') return proceed(transaction, out);
  if (memo?.length) transaction.entry = { ...entry, memo };
  become(transaction, failure === null ? 'prepared' : 'aborting', out, failure);
  if (failure !== null || threePhase === null) return;
  transaction.termination = terminationOf(state.self, threePhase.participants);
  out.setTimer(`terminate ${id}`, threePhase.timeoutTicks);
}

function become(transaction: Transaction, phase: Phase, out: Out, reason = transaction.entry.reason): void {
  transaction.entry = { ...transaction.entry, phase, reason };
  write(transaction, out);
}

function write(transaction: Transaction, out: Out): void {
  transaction.writes++;
  out.persist(transaction.entry.id, transaction.entry);
}

function retryLater({ retryTicks }: State, transaction: Transaction, out: Out): void {
  const pause = pauseAfter({ min: retryTicks, max: 64 * retryTicks }, transaction.failures++);
  out.setTimer(`retry ${transaction.entry.id}`, ticks(pause));
}

/** Does what the current phase requires next, unless a write or a hook is in flight. */
function proceed(transaction: Transaction, out: Out): void {
  const { id, globalId, phase, payload, memo } = transaction.entry;
  if (transaction.writes > 0 || transaction.calling !== null) return;
  if (transaction.durable !== phase) return write(transaction, out);
  if (phase !== 'preparing' && phase !== 'committing' && phase !== 'aborting') return answer(transaction, out);
  transaction.calling = DECISIONS[phase] ?? 'prepare';
  const hook = transaction.calling;
  const call = globalId === undefined ? { hook, id, payload } : { hook, id, globalId, payload };
  out.request(memo === undefined ? call : { ...call, memo }, id);
}

function answer({ entry: { id, phase, reason }, durable, waiting }: Transaction, out: Out): void {
  if (durable !== phase || phase === 'preparing' || phase === 'committing' || phase === 'aborting') return;
  for (const caller of waiting.splice(0)) out.reply(caller, report(id, phase, reason));
}
