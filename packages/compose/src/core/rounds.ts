/** Starts and removes rounds. A round is a call, a sleep or a condition that a generator waits for, or a `send`. */
import { type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import { reportProblem } from '@troupe/protocol/internal';
import { carried } from './carried.ts';
import { mustBe } from './handlers.ts';
import { enqueue } from './messages.ts';
import { failed, type HandlerReply } from './outcome.ts';
import { ABANDON, callPart, deferPartRequest } from './parts.ts';
import type { Answer, Held, Round, Step, Task, Wait, WaitTests } from './state.ts';
import { encode } from './table/values.ts';

/** The answers to one member share a message until it has this many. */
const MERGED_MAX = 64;
/** While a member has not answered this many calls of `send`, a further one to it fails. */
const SENDS_MAX = 65_536;
const NO_TASK = -1;

/** The functions of a wait. They are not plain data, so only the live generator has them. */
export const testsOf: WeakMap<Wait, WaitTests> = new WeakMap();

/** @param branch the wait's position in the task's history, if a branch of `parallel` or `race` waits */
export function startRound(step: Step, task: Task, wait: Wait, branch?: number): void {
  const { state } = step;
  const sequence = state.nextSequence++;
  const { handler, payload, members, size, timeout, part, kind } = wait;
  const round: Round = { task: task.number, wait, replies: new Map(), failures: 0, age: 0 };
  state.rounds.set(sequence, round);
  if (branch === undefined) task.round = sequence;
  else (task.branches ??= new Map()).set((round.branch = branch), sequence);
  if (part !== undefined) callPart(step, task, sequence, round);
  else if (kind !== 'until') enqueue(step, members, { sequence, handler, payload, isOneWay: false });
  else {
    const reply = evaluate(step, testsOf.get(wait));
    if (reply !== undefined) return hold(step, state.self, state.incarnation, [{ sequence, reply }]);
    (state.conditions ??= new Set()).add(sequence);
  }
  if (size === 0 || timeout !== Infinity) step.out.setTimer(sequence, (size === 0 ? 0 : timeout) as Ticks);
}

export function removeRound({ state, out }: Step, sequence: number, { wait }: Round): void {
  state.rounds.delete(sequence);
  if (wait.kind === 'until') state.conditions?.delete(sequence);
  if (wait.timeout !== Infinity) out.cancelTimer(sequence);
}

/** Removes a round, if it is still in flight, and ends a part's work on it. */
export function cancelRound(step: Step, task: Task, sequence: number | null | undefined): void {
  const round = step.state.rounds.get(sequence as number);
  if (round === undefined) return;
  removeRound(step, sequence as number, round);
  task.branches?.delete(round.branch as number);
  // Only a `protocol` can end its work. The late reply of any other part is dropped.
  const { part } = round.wait;
  if (part !== undefined && step.program.parts[part]?.definition?.writes !== undefined)
    deferPartRequest(step, part, null, { handler: ABANDON, payload: sequence });
}

/** Returns the result of a condition, or undefined while it does not hold. */
export function evaluate(
  { state: { data, volatile }, out }: Step,
  tests: WaitTests | undefined,
): HandlerReply | undefined {
  try {
    const states: [unknown, unknown?] = volatile === undefined ? [data] : [data, volatile.data];
    const before = out.buggify('protocol: check that a condition changes nothing')
      ? encode(states, 'state')
      : undefined;
    const value = (tests as Required<WaitTests>).condition(...states);
    const isUnchanged = before === undefined || before.join() === encode(states, 'state').join();
    mustBe(isUnchanged, 'the condition of until to leave the state as it is. Change it in writes', 'a change');
    return value ? { value: carried(value, 'result') } : undefined;
  } catch (error) {
    return failed(error, 'until');
  }
}

/** Returns the queue that is released once all writes so far are durable. */
export const afterWrites = ({ state: { open, writing }, answers }: Step): Held =>
  open.writes.length > 0 ? open.held : (writing?.held ?? answers);

/** Sends answers once all writes so far are durable. */
export function hold(step: Step, member: NodeId, incarnation: number, answers: Answer[]): void {
  const queue = afterWrites(step);
  const last = queue.findLast(({ to }) => to === member)?.message;
  if (last?.incarnation === incarnation && last.answers.length < MERGED_MAX)
    for (const answer of answers) last.answers.push(answer);
  else queue.push({ to: member, message: { kind: 'answers', incarnation, answers } });
}

/** Starts a round that no task waits for. Returns a member that is too far behind instead, and then sends nothing. */
export function startSend(
  step: Step,
  members: readonly NodeId[],
  handler: string,
  payload: unknown,
): NodeId | undefined {
  if (members.length === 0) return undefined;
  const { state, out } = step;
  const unanswered = (state.unanswered ??= new Map());
  const behind = members.find((member) => (unanswered.get(member) ?? 0) >= SENDS_MAX);
  if (behind !== undefined) {
    const topic = `send to ${behind}`;
    if (!state.failing.has(topic)) reportProblem(out, topic, tooManySends(state.self, behind).message);
    state.failing.add(topic);
    return behind;
  }
  const sequence = state.nextSequence++;
  const wait: Wait = { kind: 'send', handler, payload, members, size: members.length, timeout: Infinity };
  state.rounds.set(sequence, { task: NO_TASK, wait, replies: new Map(), failures: 0, age: 0 });
  (state.sends ??= new Set()).add(sequence);
  for (const member of members) unanswered.set(member, (unanswered.get(member) ?? 0) + 1);
  enqueue(step, members, { sequence, handler, payload, isOneWay: false });
  return undefined;
}

export function tooManySends(self: NodeId, member: NodeId): TroupeError {
  const message = `The member ${self} cannot send to ${member}, which has not answered ${SENDS_MAX} earlier calls of send. Check that ${member} is up.`;
  return new TroupeError('TROUPE_SERVICE_OVERLOADED', message, { data: { member } });
}

export function onSendAnswered({ state: { unanswered, failing }, out }: Step, member: NodeId): void {
  const left = (unanswered?.get(member) ?? 0) - 1;
  if (left > 0) unanswered?.set(member, left);
  else unanswered?.delete(member);
  if (failing.size > 0 && left < SENDS_MAX / 2 && failing.delete(`send to ${member}`))
    reportProblem(out, `send to ${member}`);
}

export function endSend({ state: { rounds, sends } }: Step, sequence: number): void {
  rounds.delete(sequence);
  sends?.delete(sequence);
}
