/**
 * The side of a member that answers calls. The log holds the calls of `writes`, and `fold` runs them again. No answer
 * leaves before every write that it may reflect is durable. During a clean stop, each record also holds the whole state,
 * which replaces the result of the replay.
 */
import { decodeValue } from '@troupe/codec';
import { assertDefined, type NodeId, type RequestId } from '@troupe/protocol';
import { copyValue, drawNonce } from '@troupe/protocol/internal';
import { ENCODED_FORMAT, hasEncodedPayload } from './carried.ts';
import { checksumOfResults, reportDifference, reportEdit } from './checksums.ts';
import type { CallContext, Group } from './definition.ts';
import { findTests } from './execution.ts';
import { type AnyTable, FORMAT, guarded, has, mustHaveFormat, run, runWrite } from './handlers.ts';
import type { HandlerReply } from './outcome.ts';
import { firstRequestIdOf } from './parts.ts';
import { ReactingCalls, reportKeptReplies } from './reactions.ts';
import { evaluate, hold } from './rounds.ts';
import { keepSession, sessionOf } from './sessions.ts';
import type { Answer, Call, Calls, LogRecord, Round, Session, Step, Stored } from './state.ts';
import { encode } from './table/values.ts';
import { reportUnawaited } from './unawaited.ts';
import { runVolatileWrite } from './volatile.ts';

/** While this many messages wait for the disk, further calls are dropped. Their callers retransmit them. */
const HELD_MAX = 16_384;
/** Incarnation numbers rise by a random step, so that they differ from those that followed a restored backup. */
const INCARNATION_STEP_MAX = 2 ** 20;
/** A rebuilt member skips the numbers of at least 65,536 incarnations that wrote to no other member. */
const REBUILD_MARGIN = 2 ** 36;

export function initialStore(group: Group, data: unknown): Stored {
  return { format: FORMAT, ...group, ...guarded(data), sessions: new Map(), incarnation: 0, records: 0 };
}

export function beginIncarnation(step: Step): void {
  const { program, state, out } = step;
  const { self, nodes, data, difference, unsaved } = state;
  if (!program.hosts.has(state)) {
    if (difference !== undefined) reportDifference(out, self);
    else if (typeof unsaved === 'number' && unsaved !== program.code) reportEdit(out, self);
  }
  state.incarnation += 1 + (drawNonce(out) % INCARNATION_STEP_MAX);
  if (state.parts !== undefined) state.firstRequestId = firstRequestIdOf(state.incarnation);
  write(step, state.records === 0 ? initialStore({ self, nodes }, data) : null);
}

/** What the calls of one message have in common, and what their writes have produced. */
interface Batch {
  readonly context: CallContext;
  readonly session: Session;
  /** The caller's session of volatile writes, in a protocol with `volatile`. */
  readonly unstored: Session | undefined;
  readonly written: Call[];
  readonly replies: HandlerReply[];
  /** The results of the conditions that the writes have made true. */
  met: Answer[] | undefined;
}

export function onCalls(step: Step, from: NodeId, message: Calls): void {
  const { incarnation, oldest, calls } = message;
  const { state, program, out } = step;
  const { open, writing, self, nodes, volatile } = state;
  if (Math.max(open.writes.length, open.held.length, writing?.held.length ?? 0) >= HELD_MAX)
    return out.ignore('a call while the disk is behind');
  const session = sessionOf(state.sessions, from, incarnation);
  const unstored = volatile && sessionOf(volatile.sessions, from, incarnation);
  if (Math.max(session.incarnation, unstored?.incarnation ?? 0) > incarnation)
    return out.ignore('a call of an earlier incarnation');
  const context = { self, nodes: [...nodes], from };
  const batch: Batch = { context, session, unstored, written: [], replies: [], met: undefined };
  const answers: Answer[] = [];
  let reacting: ReactingCalls | undefined;
  for (const call of calls) {
    const { sequence, handler } = call;
    const known = unstored !== undefined && has(program.volatileWrites, handler) ? unstored : session;
    if (sequence < known.oldest) continue;
    const reacts = program.upon !== undefined && has(program.upon, handler);
    if (reacts && !(reacting ??= new ReactingCalls(step, from, message)).admits(call, known, answers)) continue;
    const reply = replyTo(step, call, known, batch);
    if (reacts && 'value' in reply) reacting?.add(call, reply.value);
    else if (call.isOneWay)
      reportUnawaited(step, `handler ${has(program.handlers, handler) ? handler : 'unknown'}`, reply);
    else answers.push({ sequence, reply });
  }
  const { written, replies, met } = batch;
  if (written.length > 0) {
    keepSession(state.sessions, from, session, oldest);
    open.writes.push({ from, incarnation, oldest, calls: written, results: checksumOfResults(replies) });
  }
  if (volatile !== undefined && unstored?.replies.size) keepSession(volatile.sessions, from, unstored, oldest);
  if (answers.length > 0) hold(step, from, incarnation, answers);
  if (met?.length) hold(step, self, state.incarnation, met);
  reacting?.finish();
  if (state.reactions !== undefined) reportKeptReplies(step, from);
}

/** Runs a handler, unless it is a write whose reply is in `known`. */
function replyTo(step: Step, call: Call, known: Session, batch: Batch): HandlerReply {
  const { state, program } = step;
  const { volatile } = state;
  const { context } = batch;
  const isVolatile = known === batch.unstored;
  if (!isVolatile && !has(program.writes, call.handler))
    return run(program.handlers, state, call, volatile ? { ...context, volatile: volatile.data } : context);
  let reply = known.replies.get(call.sequence);
  if (reply !== undefined) return reply;
  if (isVolatile) reply = runVolatileWrite(step, call, context);
  else {
    reply = runWrite(program.writes, state, call, context, batch.replies);
    batch.written.push(call);
  }
  known.replies.set(call.sequence, reply);
  if (state.conditions !== undefined) testConditions(step, state.conditions, (batch.met ??= []));
  return reply;
}

/** Adds the results of the conditions that now hold to `met`. Their timeouts do not include the wait for the disk. */
function testConditions(step: Step, conditions: Set<number>, met: Answer[]): void {
  const { state, out } = step;
  for (const sequence of conditions) {
    const round = state.rounds.get(sequence) as Round;
    const reply = evaluate(step, findTests(state, round, step));
    if (reply === undefined) continue;
    met.push({ sequence, reply });
    conditions.delete(sequence);
    if (round.wait.timeout !== Infinity) out.cancelTimer(sequence);
  }
}

/** Replies with true if a restart has no writes to replay, with false if saving has failed, and otherwise with undefined. */
export function onSave(step: Step, id: RequestId | null): void {
  const { program, state, out } = step;
  const host = program.hosts.get(state);
  if (host !== undefined) host.isSaving ??= true;
  if (!host?.isSaving) return out.reply(id, { value: false });
  if (state.unsaved !== undefined && state.writing === null) write(step);
  out.reply(id, { value: state.unsaved === undefined || undefined });
}

/** Starts to store the open writes. */
export function write({ state, out, program: { code, hosts } }: Step, base: Stored | null = null): void {
  const { open, incarnation, data, sessions, difference } = state;
  const format = open.writes.some(hasEncodedPayload) ? ENCODED_FORMAT : FORMAT;
  const record: LogRecord = { format, index: state.records++, incarnation, base, writes: open.writes, code };
  if (difference !== undefined) record.reported = difference.index;
  const host = hosts.get(state);
  host?.onWritten();
  if (host?.isSaving) {
    try {
      record.saved = encode({ data, sessions }, 'state');
    } catch {
      host.isSaving = false;
    }
  }
  if (record.saved === undefined && open.writes.length > 0) state.unsaved = code;
  state.writing = { record, held: open.held };
  state.open = { writes: [], held: [] };
  out.persist('log', record);
}

/** By state: the writes that have run again since it was last saved. A state must be plain data, and these are not stored. */
export const replayedWrites = new WeakMap<Stored, Set<string>>();

export function fold(writes: AnyTable, durable: Stored | undefined, record: LogRecord): Stored {
  if (record.format !== ENCODED_FORMAT) mustHaveFormat(record);
  const stored =
    durable ??
    (copyValue(assertDefined(record.base ?? undefined, 'the first record to have the initial state')) as Stored);
  // A write that failed may have survived, so its retry is a duplicate.
  if (record.index < stored.records) return stored;
  stored.records++;
  stored.incarnation = record.incarnation;
  const replayed = (record.saved === undefined && replayedWrites.get(stored)) || new Set<string>();
  replayedWrites.set(stored, replayed);
  if (record.saved !== undefined)
    return Object.assign(stored, decodeValue(record.saved), { unsaved: undefined, difference: undefined });
  for (const { from, incarnation, oldest, calls, results } of record.writes) {
    const session = sessionOf(stored.sessions, from, incarnation);
    const context = { self: stored.self, nodes: [...stored.nodes], from };
    const replies: HandlerReply[] = [];
    for (const call of calls) session.replies.set(call.sequence, runWrite(writes, stored, call, context, replies));
    for (const { handler } of calls) replayed.add(handler);
    // The results after a replay that differed rest on the wrong state, so the previous code need not repeat them.
    if (results !== undefined && record.reported === undefined && results !== checksumOfResults(replies))
      stored.difference ??= { index: record.index };
    stored.unsaved = record.code ?? null;
    keepSession(stored.sessions, from, session, oldest);
  }
  return stored;
}

/** `data` may reflect any write that another member has run, so the new member must not run those again. */
export function rebuiltStore(group: Group, data: unknown, others: readonly Stored[]): Stored {
  const stored = initialStore(group, data);
  for (const [from, { incarnation, oldest, replies }] of others.flatMap(({ sessions }) => [...sessions])) {
    const session = sessionOf(stored.sessions, from, incarnation);
    const end = replies.keys().reduce((most, sequence) => Math.max(most, sequence + 1), oldest);
    if (session.incarnation === incarnation) keepSession(stored.sessions, from, session, end);
  }
  return { ...stored, records: 1, incarnation: (stored.sessions.get(group.self)?.incarnation ?? 0) + REBUILD_MARGIN };
}
