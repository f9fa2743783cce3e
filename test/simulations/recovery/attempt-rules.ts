/** Checks when the attempts of a job start and stop, and how they are counted. */
import type { RunInfo } from '@troupe/workflow';
import { type Attempt, type Job, TIMEOUT } from './jobs.ts';

/** An event, with the time until which it may delay the work. */
export interface Disturbance {
  readonly kind: 'start' | 'stop' | 'kill' | 'store outage' | 'read outage';
  readonly process?: string;
  readonly from: number;
  until: number;
}

/** The manual's time for the steps of a stopping host without a `drainTimeout`. */
const GRACE_TICKS = 2_250;
/** A generous bound for an attempt on a former owner of its shard to notice a timeout or a cancellation. */
const NOTICE_TICKS = 2_000;
const LOST_CALLS_MAX = 4;

export class AttemptRules {
  readonly disturbances: Disturbance[] = [];
  readonly #isCluster: boolean;
  /** The time that messages may take. */
  readonly #slack: number;

  constructor(isCluster: boolean) {
    this.#isCluster = isCluster;
    this.#slack = isCluster ? 300 : 5;
  }

  /** Returns the time by which work that is due at `time` must have been done. */
  deadline(time: number): number {
    const slack = this.#slack;
    return this.disturbances.reduce(
      (end, { from, until }) => (from <= end ? Math.max(end, until + slack) : end),
      time + slack,
    );
  }

  /** Only the crashes of a single process are counted exactly, by `Suspects`. A shard that passes to another host after an outage counts too. */
  mayBeSuspect({ begunAt }: Job, time: number): boolean {
    const crashes = this.#during(begunAt, time).filter(({ kind }) => kind === 'kill' || kind === 'store outage');
    return crashes.length >= 2 && this.#isCluster;
  }

  /** Yields the rules that a job has broken. Its run has ended. */
  *violations(job: Job, { status, endedAt }: Pick<RunInfo, 'status'> & { readonly endedAt: number }): Iterable<string> {
    const { attempts, cancelledAt = Infinity, undoneAt = Infinity, phase } = job;
    const last = attempts.at(-1);
    if ((attempts[0]?.startedAt ?? endedAt) > this.deadline(job.begunAt)) yield 'the first attempt is late';
    if (new Set(attempts.map(({ uniqueKey }) => uniqueKey)).size > 1) yield 'the attempts have different keys';
    for (const [index, attempt] of attempts.entries()) {
      yield* this.#ofEnd(attempt, Math.min(cancelledAt, status === 'terminated' ? endedAt : Infinity));
      yield* this.#ofSuccessor(job, index, Math.min(cancelledAt, endedAt));
    }
    if (status === 'terminated' && cancelledAt === Infinity) return;
    if (status !== (cancelledAt < Infinity ? 'cancelled' : phase === 'step' ? 'completed' : 'failed'))
      yield `it is ${status}`;
    // A shard can return to a process that has kept an unsaved result, after another process has repeated the attempt.
    const hasResult = attempts.some(({ outcome, number }) => outcome === 'success' && number === last?.number);
    if (status !== 'cancelled' && !hasResult) yield 'it has ended without a successful attempt';
    if (status !== 'cancelled' || last === undefined) return;
    if (undoneAt < last.endedAt) yield 'the compensation begins before its step is aborted';
    if (undoneAt > this.deadline(Math.max(cancelledAt, last.endedAt))) yield 'the compensation is late';
  }

  *#ofEnd({ process, startedAt, endedAt, outcome }: Attempt, stoppedAt: number): Iterable<string> {
    const notice = this.#isCluster ? NOTICE_TICKS : 0;
    if (endedAt > this.deadline(this.deadline(stoppedAt) + notice))
      yield 'an attempt continues after its run was stopped';
    if (
      outcome === 'timeout' &&
      (endedAt < startedAt + TIMEOUT || endedAt > this.deadline(startedAt + TIMEOUT + notice))
    )
      yield 'an attempt times out at the wrong time';
    if (this.#isStopping(process, startedAt)) yield 'a stopping host starts an attempt';
    if (outcome !== 'aborted' || endedAt >= stoppedAt) return;
    const explains = ({ kind, from, ...other }: Disturbance): boolean =>
      kind === 'store outage' ||
      (kind === 'stop' && other.process === process && endedAt >= from + (this.#isCluster ? GRACE_TICKS : 0));
    if (!this.#during(endedAt, endedAt).some(explains)) yield 'an attempt is aborted without a reason';
  }

  *#ofSuccessor(job: Job, index: number, stoppedAt: number): Iterable<string> {
    const { endedAt, outcome, number, process, startedAt } = job.attempts[index] as Attempt;
    const next = job.attempts[index + 1];
    const faults = this.#during(endedAt, endedAt + this.#slack).filter(({ kind }) => kind !== 'start');
    if (job.troubles.includes('timeout') && endedAt > this.deadline(startedAt + TIMEOUT + NOTICE_TICKS))
      yield 'an attempt outlasts its timeout';
    // The run cannot wait for an attempt that has not noticed the loss of its shard.
    const isAbandoned =
      job.ignoresSignal && this.#during(startedAt, endedAt).some(({ kind }) => kind === 'store outage');
    if (isAbandoned && next && next.startedAt <= endedAt) return;
    if (next && next.startedAt < endedAt) yield 'two attempts overlap';
    if (next && outcome === 'success' && !this.#mayLoseResult(job.attempts[index] as Attempt, next))
      yield 'a step that has succeeded is repeated';
    const uncounted = index + 1 - number;
    const isOutage = ['outage', 'revoked', 'lost call', 'other outage'].includes(outcome as string);
    // The run also counts the starts that were interrupted before the step's function began.
    if (isOutage && this.#during(job.begunAt, endedAt).length > 0) return;
    const counts =
      outcome === 'error' ||
      outcome === 'timeout' ||
      (outcome === 'other outage' && job.hasOwnAttempts) ||
      (outcome === 'lost call' && uncounted >= LOST_CALLS_MAX);
    if (next && outcome === 'error' && this.#isStopping(process, endedAt) && next.number > number)
      yield 'a failure during a stop uses an attempt';
    const isForgotten = faults.length > 0 && next?.number === number;
    if (next && !isForgotten && next.number !== number + Number(counts))
      yield `attempt ${next.number} follows attempt ${number}`;
    const delay = counts ? 1_000 * 2 ** (number - 1) : isOutage ? 200 * 2 ** uncounted : 0;
    if (next && !isForgotten && next.startedAt < endedAt + 0.8 * delay)
      yield 'an attempt begins before its backoff has passed';
    if (this.mayBeSuspect(job, this.deadline(endedAt))) return;
    if (
      (next?.startedAt ?? stoppedAt) >
      this.deadline(Math.max(job.attempts[index]?.heldUntil ?? 0, this.deadline(endedAt) + delay))
    )
      yield `the run is late after start ${index}`;
  }

  /** The process of an attempt keeps its result until that is saved. */
  #mayLoseResult({ process, endedAt }: Attempt, next: Attempt): boolean {
    const isDelayed = this.#during(endedAt, endedAt + this.#slack).some(({ kind }) => kind !== 'start');
    const faults = this.#during(endedAt, next.startedAt);
    const hasOutage = faults.some(({ kind }) => kind === 'store outage');
    const hasExited = faults.some((each) => each.process === process && each.kind !== 'start');
    return isDelayed && (hasExited || (hasOutage && next.process !== process));
  }

  #isStopping(process: string, time: number): boolean {
    return (
      this.#isCluster &&
      this.#during(time, time - this.#slack).some((each) => each.kind === 'stop' && each.process === process)
    );
  }

  #during(start: number, end: number): Disturbance[] {
    return this.disturbances.filter(({ from, until }) => from <= end && until >= start);
  }
}
