/**
 * Runs batches of operations: quorum reads and writes, read repair, resends and timeouts (Dynamo §4.5, §4.6, §5).
 *
 * A last-writer write is stamped after a majority of the owners have reported their clocks. One of them has stored every
 * earlier write that a majority acknowledged, so the new stamp is higher (Lynch and Shvartsman, 1997).
 */
import { assert, assertDefined, type NodeId, type RequestId } from '@troupe/protocol';
import { contextOfEntry, covers, type Entry, entryBytes, valuesOf } from '../data/entry.ts';
import type { Operation, Result } from '../data/operations.ts';
import { failure } from '../errors.ts';
import { transitTicks } from '../messages/call.ts';
import type { BodyOf } from '../messages/messages.ts';
import type { BatchRequest } from '../messages/requests.ts';
import { admit, newRegister, WRITTEN } from '../state/admission.ts';
import { PROBED_BYTES_MIN, sendProbe } from '../state/probe.ts';
import { includesMajority, isQuorum, quorumOf, readTargets, writeTargets } from '../state/quorum.ts';
import { assertWritten } from '../state/rules.ts';
import type { Batch, Pending, Step } from '../state/state.ts';
import { MessageBatcher } from './message-batcher.ts';

/** A made-up token cannot push the clock to the end of its range. */
const TOKEN_MAX = 2 ** 52;

export function startBatch(step: Step, request: RequestId | null, { operations, token, epoch }: BatchRequest): void {
  const batch = openBatch(step, token, epoch);
  runBatch(step, batch, request, operations, (operation) => admit(step, operation));
}

/** Opens an empty batch. It delays purges until it has run or timed out. */
export function openBatch({ state, now }: Step, token: number, clientEpoch: number): Batch {
  state.clock = Math.max(state.clock, Math.min(token, TOKEN_MAX));
  const batch: Batch = {
    id: state.nextId++,
    request: null,
    isReserved: true,
    clientEpoch,
    startedAt: now,
    pending: [],
    results: [],
    remaining: 0,
    generation: state.generation,
    retries: 0,
    sentAt: now,
  };
  state.batches.set(batch.id, batch);
  return batch;
}

/** Fills an open batch with operations, and replies when all have finished. */
export function runBatch(
  step: Step,
  batch: Batch,
  request: RequestId | null,
  operations: readonly Operation[],
  begin: (operation: Operation, index: number) => Pending | Result,
): void {
  const { now } = step;
  Object.assign(batch, { request, isReserved: false, startedAt: now, sentAt: now, retries: 0 });
  batch.remaining = operations.length;
  const outbox = new MessageBatcher(step, batch);
  for (const operation of operations) {
    const index = batch.results.push(null) - 1;
    const admitted = begin(operation, index);
    if ('kind' in admitted) finish(step, batch, index, admitted);
    else dispatch(step, outbox, index, (batch.pending[index] = admitted), 0);
  }
  outbox.send();
  replyIfDone(step, batch);
}

export function onWritten(step: Step, from: NodeId, { id, indexes }: BodyOf<'written'>): void {
  const batch = step.state.batches.get(id);
  if (batch === undefined) return;
  if (indexes.length === 0) return onClock(step, from, batch);
  for (const index of indexes) {
    const pending = batch.pending[index];
    if (pending?.phase !== 'write' || pending.answered.includes(from)) continue;
    pending.answered.push(from);
    if (isQuorum(step, pending.quorum, pending.answered)) finish(step, batch, index, resultOf(step, pending));
  }
  replyIfDone(step, batch);
}

/** The clock itself has arrived in the message's envelope. */
function onClock(step: Step, from: NodeId, batch: Batch): void {
  const outbox = new MessageBatcher(step, batch);
  for (const [index, pending] of batch.pending.entries()) {
    if (pending?.phase !== 'clock' || pending.answered.includes(from)) continue;
    pending.answered.push(from);
    if (mayStamp(step, pending, 0)) dispatch(step, outbox, index, pending, 0);
  }
  outbox.send();
}

export function onValues(step: Step, from: NodeId, { id, indexes, entries }: BodyOf<'values'>): void {
  const batch = step.state.batches.get(id);
  if (batch === undefined) return;
  const outbox = new MessageBatcher(step, batch);
  for (let i = 0; i < indexes.length; i++) {
    const index = indexes[i] as number;
    const pending = batch.pending[index];
    if (pending?.phase !== 'read' || pending.answered.includes(from)) continue;
    const answer = entries[i] as Entry | null;
    pending.answered.push(from);
    pending.answers.push(answer);
    if (answer !== null) pending.entry = step.rules.mergeAnswer(pending.entry, answer);
    if (!isQuorum(step, pending.quorum, pending.answered)) continue;
    if (repair(step, outbox, index, pending)) finish(step, batch, index, resultOf(step, pending));
  }
  outbox.send();
  replyIfDone(step, batch);
}

/** Resends unanswered operations with an exponential backoff, and ends those that have timed out. */
export function retryBatches(step: Step): void {
  const { state, now } = step;
  const { retryTicks, timeoutTicks } = state.settings;
  for (const batch of state.batches.values()) {
    if (now - batch.startedAt >= timeoutTicks) expire(step, batch);
    else if (now - batch.sentAt >= retryTicks * 2 ** batch.retries + transitTicks(bytesOf(batch), retryTicks))
      retry(step, batch);
  }
}

/** A member that may still be receiving or sending large values gets a probe instead of a repeat. */
function retry(step: Step, batch: Batch): void {
  const earlier = new Map(bytesOf(batch) < PROBED_BYTES_MIN ? [] : batch.recipients);
  const overdue = new Set<NodeId>();
  resend(step, batch, batch.retries + 1, (to) => {
    if (earlier.has(to)) overdue.add(to);
    return !earlier.has(to);
  });
  for (const to of overdue) batch.recipients?.set(to, sendProbe(step, to, earlier.get(to)));
}

/** Repeats the operations that a member has not answered, if it has answered their batch's probe. */
export function onProbed(step: Step, from: NodeId, id: number): void {
  for (const batch of step.state.batches.values()) {
    if (batch.recipients?.get(from) === id) resend(step, batch, batch.retries, (to) => to === from);
  }
}

/** Estimates the size of the values in transit. For a read, the answers so far indicate the size of the others. */
function bytesOf({ pending }: Batch): number {
  return pending.reduce((bytes, each) => bytes + (each === null ? 0 : entryBytes('', each.entry)), 0);
}

/** Starts every operation again after a ring change. Answers from different epochs do not add up to a quorum. */
export function restartBatches(step: Step): void {
  const { state } = step;
  for (const batch of state.batches.values()) {
    if (state.view.me === null) {
      expire(step, batch);
      continue;
    }
    batch.generation = state.generation;
    for (const pending of batch.pending) {
      if (pending === null) continue;
      pending.quorum = quorumOf(step, pending.operation, pending.partition);
      pending.answered = [];
      pending.answers = [];
      if (pending.operation.kind !== 'get') continue;
      pending.phase = 'read';
      pending.entry = null;
    }
    resend(step, batch, 0);
  }
}

function dispatch(step: Step, outbox: MessageBatcher, index: number, pending: Pending, retries: number): void {
  if (pending.phase === 'clock' && mayStamp(step, pending, retries)) {
    pending.phase = 'write';
    pending.entry = newRegister(step, pending.operation);
    pending.answered = [];
  }
  const { operation, quorum, answered, entry } = pending;
  if (pending.phase === 'clock') {
    for (const to of quorum.holders) if (!answered.includes(to)) outbox.askClock(to);
    return;
  }
  if (pending.phase === 'write') {
    for (const to of writeTargets(step, quorum, answered, retries)) {
      if (!answered.includes(to)) outbox.write(to, index, operation.key, assertDefined(entry, 'the version'));
    }
    return;
  }
  for (const to of retries === 0 ? readTargets(step, quorum) : quorum.holders) {
    if (!answered.includes(to)) outbox.read(to, index, operation.key, quorum.repair === 'before-reply');
  }
}

/** A sloppy write stays available: it does without the clocks of owners that are suspected or did not answer in time. */
function mayStamp({ state: { suspected }, rules }: Step, { quorum, answered }: Pending, retries: number): boolean {
  if (!rules.collectsClocks(quorum) || includesMajority(quorum, answered)) return true;
  return (
    quorum.isSloppy && (retries > 0 || quorum.holders.every((id) => answered.includes(id) || suspected.includes(id)))
  );
}

/** Sends the merged entry to the replicas that lacked part of it. Returns whether the read can finish now. */
function repair(step: Step, outbox: MessageBatcher, index: number, pending: Pending): boolean {
  const { operation, quorum, entry, answered, answers } = pending;
  if (entry === null || quorum.repair === 'none') return true;
  const isCurrent = (answer: Entry | null): boolean => covers(answer, entry);
  if (answers.every(isCurrent)) return true;
  step.state.counters.readRepairs++;
  const current = answered.filter((_, i) => isCurrent(answers[i] ?? null));
  if (quorum.repair === 'background') {
    for (const to of answered) if (!current.includes(to)) outbox.write(to, index, operation.key, entry);
    return true;
  }
  // A later read must not return an older version, so a majority stores this one first (Attiya, Bar-Noy and Dolev).
  pending.phase = 'write';
  pending.answered = current;
  if (isQuorum(step, quorum, current)) return true;
  dispatch(step, outbox, index, pending, 0);
  return false;
}

function resend(step: Step, batch: Batch, retries: number, admits?: (to: NodeId) => boolean): void {
  batch.retries = retries;
  batch.sentAt = step.now;
  const outbox = new MessageBatcher(step, batch, admits);
  for (const [index, pending] of batch.pending.entries()) {
    if (pending !== null) dispatch(step, outbox, index, pending, retries);
  }
  outbox.send();
}

function expire(step: Step, batch: Batch): void {
  batch.isReserved = false;
  for (const [index, pending] of batch.pending.entries()) {
    if (pending !== null) finish(step, batch, index, resultOnTimeout(step, pending));
  }
  replyIfDone(step, batch);
}

function resultOnTimeout(step: Step, pending: Pending): Result {
  const { operation, quorum, answered } = pending;
  const hasOwner = quorum.owners.some((id) => answered.includes(id));
  if (operation.kind === 'get' && quorum.isSloppy && hasOwner) return resultOf(step, pending);
  const missing = quorum.holders.filter((id) => !answered.includes(id)).join(', ');
  const cause = `The ${operation.kind} of ${JSON.stringify(operation.key)} did not reach a quorum: no answer from ${missing}.`;
  return step.rules.mayHaveEffect(pending)
    ? failure('TROUPE_DHT_OUTCOME_UNKNOWN', `${cause} It may still take effect. Read the key or repeat the write.`)
    : failure('TROUPE_DHT_UNAVAILABLE', `${cause} Retry later.`);
}

function resultOf({ state, rules }: Step, { operation, entry, quorum, answered }: Pending): Result {
  if (operation.kind !== 'get') {
    assertWritten(rules, quorum, answered);
    return WRITTEN;
  }
  const context = state.view.ring.layout.conflicts === 'siblings' ? contextOfEntry(entry) : null;
  return { kind: 'read', values: valuesOf(entry), context };
}

function finish({ state: { counters } }: Step, batch: Batch, index: number, result: Result): void {
  assert(batch.results[index] === null, 'an operation to finish once');
  batch.pending[index] = null;
  batch.results[index] = result;
  batch.remaining--;
  if (result.kind === 'read') counters.reads++;
  else if (result.kind === 'written') counters.writes++;
  else counters.failures++;
}

function replyIfDone({ state, out }: Step, batch: Batch): void {
  if (batch.remaining > 0 || batch.isReserved) return;
  assert(!batch.results.includes(null), 'a reply to wait for all operations of its batch');
  state.batches.delete(batch.id);
  const ring = state.view.ring.epoch > batch.clientEpoch ? state.view.ring : null;
  out.reply(batch.request, { kind: 'batch', results: batch.results as Result[], token: state.clock, ring });
}
