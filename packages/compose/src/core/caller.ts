/** The side of a member that runs generators: it sends their calls, retransmits them and collects quorums. */
import {
  assertOption,
  type NodeId,
  type RequestEvent,
  type RequestId,
  type Ticks,
  TroupeError,
} from '@troupe/protocol';
import { discard, nameOf, resume } from './execution.ts';
import { type HandlerRequest, has, unknownHandler } from './handlers.ts';
import { enqueue } from './messages.ts';
import { failed, type HandlerReply, timedOut } from './outcome.ts';
import { unpack } from './part-values.ts';
import { stepPart, stoppingMembers } from './parts.ts';
import type { Action, Answers, MemberState, Round, Step, Task } from './state.ts';
import { pack } from './table/values.ts';
import { reportUnawaited } from './unawaited.ts';

/** A member rejects requests while it runs this many generators. */
const TASKS_MAX = 16_384;
/** With more tasks than this, a new one waits for the requests in the mailbox, so that they share messages and records. */
const UNBATCHED_MAX = 2;
const TIMEOUT_DEFAULT = 10_000;
/** A call is retransmitted after 2, 4, 8 and so on periods, and at least this often. */
const BACKOFF_PERIODS_MAX = 32;

export function onRequest(step: Step, { id, request }: RequestEvent<HandlerRequest>): void {
  const { handler, timeout = TIMEOUT_DEFAULT } = request ?? {};
  let payload = request?.payload;
  try {
    if (!has(step.program.on, handler)) throw unknownHandler(handler, step.program.on);
    assertOption(typeof timeout === 'number' && timeout >= 0, 'timeout to be 0 or more', timeout);
    if (step.state.tasks.size >= TASKS_MAX)
      throw new TroupeError(
        'TROUPE_SERVICE_OVERLOADED',
        `The member has ${TASKS_MAX} requests in progress. Check that the other members are up.`,
      );
    if (step.state.parts !== undefined) payload = pack(payload, 'payload');
  } catch (error) {
    return step.out.reply(id, failed(error, handler));
  }
  startTask(step, { handler, payload, timeout }, id, false);
}

export function startTask(step: Step, request: Required<HandlerRequest>, id: RequestId | null, isTimer: boolean): void {
  const { state, now } = step;
  const { handler, payload, timeout } = request;
  const task: Task = {
    number: state.nextTask++,
    handler,
    payload,
    timeout,
    id,
    isTimer,
    startedAt: now,
    history: [],
    round: null,
  };
  state.tasks.set(task.number, task);
  if (state.tasks.size <= UNBATCHED_MAX) startQueued(step);
  else if (task.number === state.firstQueued) step.out.send(state.self, 'start-queued');
}

export function startQueued(step: Step): void {
  const { state } = step;
  while (state.isReady && state.firstQueued < state.nextTask) {
    const task = state.tasks.get(state.firstQueued++);
    if (task !== undefined) advance(step, task);
  }
}

function advance(step: Step, task: Task): void {
  const wait = resume(step, task);
  if (!('members' in wait)) return endTask(step, task, wait);
  const sequence = step.state.nextSequence++;
  const { handler, payload, members, size, timeout, part } = wait;
  task.round = sequence;
  step.state.rounds.set(sequence, { task: task.number, wait, replies: new Map(), failures: 0, age: 0 });
  if (part === undefined) enqueue(step, members, { sequence, handler, payload, isOneWay: false });
  else if (!stoppingMembers.has(step.state)) {
    const { now } = step;
    // The part stops working on the call when this task has stopped waiting.
    const left = Math.max(0, Math.min(timeout, task.startedAt + task.timeout - now));
    stepPart(step, part, {
      kind: 'request',
      now,
      id: sequence,
      request: { handler, payload: unpack(payload), timeout: left },
    });
  }
  if (size === 0 || timeout !== Infinity) step.out.setTimer(sequence, (size === 0 ? 0 : timeout) as Ticks);
}

function endTask(step: Step, task: Task, reply: HandlerReply): void {
  const { handler, id, isTimer } = task;
  discard(step, task);
  if (id !== null) step.out.reply(id, reply);
  else reportUnawaited(step, `${isTimer ? 'timer' : 'request'} ${handler}`, reply);
  if (isTimer) step.out.setTimer(`every ${handler}`, step.program.timers[handler]?.every as Ticks);
}

export function onAnswers(step: Step, from: NodeId, { incarnation, answers }: Answers): void {
  if (incarnation !== step.state.incarnation) return step.out.ignore('an answer to another incarnation');
  for (const { sequence, reply } of answers) {
    const round = step.state.rounds.get(sequence);
    if (round === undefined || !awaits(round, from)) continue;
    const { replies, wait } = round;
    replies.set(from, reply);
    if ('error' in reply) round.failures++;
    if (wait.members.length - round.failures < wait.size) endRound(step, sequence, round, reply);
    else if (replies.size - round.failures === wait.size) endRound(step, sequence, round, { value: resultsOf(round) });
  }
}

function resultsOf({ wait, replies }: Round): unknown[] {
  const results: unknown[] = [];
  for (const member of wait.members) {
    const reply = replies.get(member);
    if (reply !== undefined && !('error' in reply)) results.push(reply.value);
  }
  return results;
}

export function onRoundTimeout(step: Step, sequence: number): void {
  const round = step.state.rounds.get(sequence);
  if (round === undefined) return;
  const { members, size, timeout } = round.wait;
  const needsNoAnswer = members.length === 0 || size === 0;
  endRound(
    step,
    sequence,
    round,
    needsNoAnswer ? { value: [] } : timedOut(nameOf(round.wait), timeout, missingIn(round)),
  );
}

function endRound(step: Step, sequence: number, round: Round, reply: HandlerReply): void {
  removeRound(step, sequence, round);
  const task = step.state.tasks.get(round.task) as Task;
  (task.history.at(-1) as Action).reply = reply;
  advance(step, task);
}

function removeRound({ state, out }: Step, sequence: number, { wait }: Round): void {
  state.rounds.delete(sequence);
  if (wait.timeout !== Infinity) out.cancelTimer(sequence);
}

/** Abandons the requests whose time is up, and retransmits the calls that are due. */
export function onPeriod(step: Step): void {
  const { tasks, rounds } = step.state;
  for (const task of tasks.values()) {
    if (step.now - task.startedAt < task.timeout) continue;
    const round = rounds.get(task.round as number);
    if (round !== undefined) removeRound(step, task.round as number, round);
    endTask(step, task, timedOut(task.handler, task.timeout, round === undefined ? [] : missingIn(round)));
  }
  for (const [sequence, round] of rounds) {
    if (++round.age === 2 * BACKOFF_PERIODS_MAX) round.age = BACKOFF_PERIODS_MAX;
    const { age, wait } = round;
    if (age > 1 && (age & (age - 1)) === 0)
      enqueue(step, missingIn(round), { sequence, handler: wait.handler, payload: wait.payload, isOneWay: false });
  }
}

/** Returns the first call that may still be sent to a member, which can forget its replies to earlier ones. */
export function oldestCallTo({ oldest, rounds, nextSequence }: MemberState, member: NodeId): number {
  let sequence = oldest.get(member) ?? 0;
  for (; sequence < nextSequence; sequence++) {
    const round = rounds.get(sequence);
    if (round !== undefined && needsSending(round, member)) break;
  }
  oldest.set(member, sequence);
  return sequence;
}

const awaits = ({ wait, replies }: Round, member: NodeId): boolean =>
  !replies.has(member) && wait.members.includes(member);
/** A part receives a call once, and retransmits by itself. */
const needsSending = (round: Round, member: NodeId): boolean => round.wait.part === undefined && awaits(round, member);
const missingIn = (round: Round): NodeId[] => round.wait.members.filter((member) => needsSending(round, member));
