/**
 * Remembers the calls whose handler has a generator in `upon`, so that a retransmission does not start it again. This is
 * lost in a crash. The caller's next retransmission then starts the generator again, with the stored result of the write.
 */
import type { NodeId } from '@troupe/protocol';
import { reportProblem } from '@troupe/protocol/internal';
import { isUserFull, TASKS_MAX } from './backpressure.ts';
import { has } from './handlers.ts';
import { afterWrite, type HandlerReply } from './outcome.ts';
import { afterWrites } from './rounds.ts';
import { keepSession, sessionOf } from './sessions.ts';
import type { Answer, Call, CallCause, Calls, MemberState, ReactionSession, Session, Step, Task } from './state.ts';

/** A generator's waits time out when its caller has not retransmitted for this many ticks, or periods. */
const LEASE = { ticks: 10_000, periods: 400 } as const;
/** Health is degraded while a deferred answer makes a member keep more replies than this for one caller. */
const KEPT_REPLIES_MAX = 65_536;

export const leaseEnd = ({ state, now }: Step): number => now + Math.max(LEASE.ticks, LEASE.periods * state.period);

/** The calls of one message that have a generator in `upon`. */
export class ReactingCalls {
  readonly #causes: CallCause[] = [];
  readonly #step: Step;
  readonly #from: NodeId;
  readonly #message: Calls;
  readonly #session: ReactionSession;

  constructor(step: Step, from: NodeId, message: Calls) {
    this.#step = step;
    this.#from = from;
    this.#message = message;
    this.#session = sessionOf((step.state.reactions ??= new Map()), from, message.incarnation);
  }

  /** Returns whether the handler should run. A retransmission is answered, or keeps its generator waiting. */
  admits({ sequence, isOneWay }: Call, written: Session, answers: Answer[]): boolean {
    const { state, out } = this.#step;
    const { incarnation, oldest, replies } = this.#session;
    if (incarnation > this.#message.incarnation || (isOneWay ? written.replies.has(sequence) : sequence < oldest))
      return false;
    const known = replies.get(sequence);
    if (known === undefined) {
      // A tell is not retransmitted. The user's generators may wait for the indication of a caller's oldest call.
      const canWait = !isOneWay && sequence > Math.max(oldest, this.#message.oldest);
      if (state.tasks.size < TASKS_MAX && !(canWait && isUserFull(this.#step))) return true;
      out.ignore('a call while the member runs too many generators');
    } else if (typeof known === 'number') (state.tasks.get(known)?.cause as CallCause).expiresAt = leaseEnd(this.#step);
    else if (known !== null) answers.push({ sequence, reply: known });
    return false;
  }

  add(call: Call, result: unknown): void {
    if (!call.isOneWay) this.#session.replies.set(call.sequence, null);
    const { incarnation } = this.#message;
    this.#causes.push({ kind: 'call', from: this.#from, incarnation, call, result, expiresAt: 0 });
  }

  /** Starts the generators once the writes so far are durable. */
  finish(): void {
    if (this.#causes.length > 0) afterWrites(this.#step).push({ to: null, causes: this.#causes });
    const { incarnation, oldest } = this.#message;
    const sessions = this.#step.state.reactions as Map<NodeId, ReactionSession>;
    if (this.#session.incarnation === incarnation) keepSession(sessions, this.#from, this.#session, oldest);
  }
}

/** Returns the caller's entries, unless it has stopped waiting for this call. */
function awaited(state: MemberState, { from, incarnation, call }: CallCause): ReactionSession['replies'] | undefined {
  const session = state.reactions?.get(from);
  return session?.incarnation === incarnation && session.replies.has(call.sequence) ? session.replies : undefined;
}

export function onReactionStarted(step: Step, task: Task, cause: CallCause): void {
  cause.expiresAt = leaseEnd(step);
  awaited(step.state, cause)?.set(cause.call.sequence, task.number);
}

/** Answers the call. Returns false if its caller does not wait for the answer. */
export function answerReaction({ state, program, answers }: Step, cause: CallCause, outcome: HandlerReply): boolean {
  const replies = awaited(state, cause);
  const { from, incarnation, call } = cause;
  if (replies === undefined) return false;
  // The caller may only have been cut off. Its retransmission starts the generator again.
  if (cause.hasExpired && 'error' in outcome) return !replies.delete(call.sequence);
  const reply =
    has(program.writes, call.handler) || has(program.volatileWrites, call.handler) ? afterWrite(outcome) : outcome;
  replies.set(call.sequence, reply);
  answers.push({ to: from, message: { kind: 'answers', incarnation, answers: [{ sequence: call.sequence, reply }] } });
  return true;
}

/** A caller releases replies only up to its oldest unanswered call, and only the caller can give that call up. */
export function reportKeptReplies({ state, out }: Step, from: NodeId): void {
  const reactions = state.reactions?.get(from);
  const kept = Math.max(
    reactions?.replies.size ?? 0,
    state.sessions.get(from)?.replies.size ?? 0,
    state.volatile?.sessions.get(from)?.replies.size ?? 0,
  );
  const topic = `replies to ${from}`;
  if (kept <= KEPT_REPLIES_MAX) {
    if (state.failing.delete(topic)) reportProblem(out, topic);
    return;
  }
  const waiting = reactions?.replies.get(reactions.oldest);
  if (typeof waiting !== 'number' || state.failing.has(topic)) return;
  state.failing.add(topic);
  const detail = `The member ${state.self} keeps over ${KEPT_REPLIES_MAX} replies to ${from}, because 'upon ${state.tasks.get(waiting)?.handler}' has not answered an earlier call. Give that call or its wait a timeout.`;
  reportProblem(out, topic, detail);
}
