/** Runs the handlers of real consumers, and checks that each starts and is aborted neither early nor late. */
import { type DeliveredMessage, defineQueue, type QueueDefinition } from '@troupe/queue';
import type { ClientHost } from '@troupe/service-kit';
import { useCpu } from '@troupe/sim/internal';
import { codeOf, type Run } from '../model/run.ts';
import { drawFailure, type HandlerFailure, lostCall, outage } from './handler-failures.ts';
import { CRASHES_MAX, SUSPECT_CRASHES } from './reference-lane.ts';

export const LEASE = 7_500;
export const BACKOFF = 300;
export const MAX_DEPTH = 10;
export const RELEASED = 'TROUPE_QUEUE_MESSAGE_RELEASED';
/** The time in which one event has had all its effects. Each concurrent event adds `EVENT_TICKS`. */
export const SLACK = 100;
const EVENT_TICKS = 25;
const TIMEOUT = 9_000;
const TIMED_OUT = 'TROUPE_QUEUE_HANDLER_TIMEOUT';
const ATTEMPTS = 2;
const LOST_CALLS_MAX = 4;
/** A generous bound on the time until a consumer that must not take a suspect asks again. */
const SUSPECT_WAIT = 2_000;

const OPTIONS = {
  retry: { attempts: ATTEMPTS, backoff: { min: BACKOFF, max: BACKOFF, jitter: 0 } },
  timeout: TIMEOUT,
  lease: LEASE,
  maxDepth: MAX_DEPTH,
};
export const Jobs: QueueDefinition<string> = defineQueue(import.meta, 'Jobs', OPTIONS);
export const Limited: QueueDefinition<string> = defineQueue(import.meta, 'Limited', {
  ...OPTIONS,
  rateLimit: { max: 4, per: 480 },
});

export interface Job {
  readonly payload: string;
  readonly key: string | undefined;
  readonly habit: 'none' | 'hangs' | 'meets outages';
  state: 'sent' | 'waiting' | 'running' | 'dead';
  /** The earliest and the latest time at which it becomes due. */
  due: readonly [from: number, by: number];
  attempts: number;
  crashes: number;
  deferrals: number;
  isCancelled?: boolean;
  id?: number;
  uniqueId?: string;
  error?: HandlerFailure['stored'];
}

export interface Slots {
  readonly thread: string;
  readonly concurrency: number;
  readonly grace: number;
  readonly readyAt: number;
  isClosing: boolean;
}

export interface Attempt {
  readonly job: Job;
  readonly consumer: Slots;
  readonly crashes: number;
  endsAt: number;
  /** Makes the handler end after this time, unless it ends earlier. */
  endWithin(ticks: number): void;
  /** The reasons for which it may be aborted from one time, and must be by another. */
  readonly aborts: [code: string, from: number, by: number][];
  /** Whether the queue has taken its message back. */
  isLost: boolean;
}

export class DeliveryLedger<C extends Slots = Slots> {
  readonly queue: QueueDefinition<string>;
  readonly jobs: Set<Job> = new Set();
  readonly consumers: Set<C> = new Set();
  readonly attempts: Set<Attempt> = new Set();
  /** The ends of the log records that the latest failures must have caused. */
  readonly logs: string[] = [];
  completed = 0;
  retried = 0;
  isPaused = false;
  /** Until then, the queue may not have caught up with the events. */
  busyUntil = 0;
  /** Until then, a fault may delay anything. */
  disturbedUntil = 0;
  /** The CPU time of the next handler. */
  cpuTicks = 0;
  readonly #run: Run;
  readonly #starts: number[] = [];

  constructor(run: Run, queue: QueueDefinition<string>) {
    this.#run = run;
    this.queue = queue;
  }

  get now(): number {
    return this.#run.world.now;
  }

  /** Whether nothing has just happened, or is about to. */
  isQuietFor(ticks: number): boolean {
    const soon = this.now + ticks;
    const isEnding = ({ endsAt, aborts }: Attempt): boolean => endsAt < soon || aborts.some(([, from]) => from < soon);
    return (
      this.now > this.busyUntil &&
      !this.attempts.values().some(isEnding) &&
      !this.#deliverable.some(({ due }) => due[0] < soon)
    );
  }

  inState(...states: Job['state'][]): Job[] {
    return [...this.jobs].filter(({ state }) => states.includes(state));
  }

  attemptsOf(consumers: readonly Slots[]): Attempt[] {
    return [...this.attempts].filter(({ consumer }) => consumers.includes(consumer));
  }

  onEvent(): void {
    this.busyUntil = Math.max(this.busyUntil + EVENT_TICKS, this.now + SLACK);
  }

  disturb(ticks: number): void {
    this.disturbedUntil = this.busyUntil = Math.max(this.busyUntil, this.now + ticks);
    for (const job of this.jobs) job.due = [job.due[0], job.due[1] + (job.due[1] > this.now ? ticks : 0)];
  }

  /** Checks that no delivery and no abort is overdue. */
  verifyProgress(): void {
    const { now } = this;
    if (now <= this.busyUntil) return;
    const { max = Infinity, per = 0 } = this.queue.settings.rateLimit ?? {};
    const isThrottled = this.#starts.filter((time) => time > now - per - 2 * SLACK).length >= max;
    const hasSuspect = this.inState('waiting').some(({ crashes }) => crashes >= SUSPECT_CRASHES);
    const isLate = ({ due }: Job): boolean =>
      now > Math.max(due[1], this.busyUntil) + (hasSuspect ? SUSPECT_WAIT + per : 0);
    this.#run.expect(
      `the jobs that a free consumer has left at ${now}`,
      isThrottled ? [] : this.#deliverable.filter(isLate),
      [],
    );
    this.#run.expect(
      'the handlers that should have been aborted',
      [...this.attempts].filter(({ aborts }) => aborts.some(([, , by]) => now > by + SLACK)),
      [],
    );
  }

  /** Counts a crash for the message of an attempt. The queue notices it between the two times. */
  lose(attempt: Attempt, from: number, by: number): void {
    const { job } = attempt;
    attempt.isLost = true;
    if (++job.crashes === CRASHES_MAX) {
      Object.assign(job, { state: 'dead', error: { code: 'TROUPE_QUEUE_CONSUMER_CRASHED' } });
      this.#run.reached.add('a message keeps crashing');
      for (const each of this.jobs)
        if (each.key === job.key) each.due = [each.due[0], Math.max(each.due[1], by + SLACK)];
    } else {
      Object.assign(job, { state: 'waiting', due: [from + BACKOFF, by + BACKOFF + SLACK] });
      this.retried++;
    }
  }

  /** The backoff after an expired lease begins at the next exchange. While all consumers are full, that can be a renewal. */
  postponeWhileFull(lost: readonly Attempt[]): void {
    if (this.consumers.values().every((each) => this.#isFull(each)))
      for (const { job } of lost) job.due = [job.due[0], Math.max(job.due[1], this.now + BACKOFF + 2 * SLACK)];
  }

  async handle(consumer: Slots, host: ClientHost, message: DeliveredMessage<string>): Promise<void> {
    const [run, { now }, { signal }] = [this.#run, this, message];
    const job = this.#take(consumer, message);
    const hangs = job.habit === 'hangs' && job.attempts === 0;
    const duration = hangs
      ? 2 * TIMEOUT
      : job.habit === 'none'
        ? run.pick('duration', [0, 0, 5, 400, 600, 900, 3_000, 8_000])
        : 0;
    const shortened = Promise.withResolvers<void>();
    const attempt: Attempt = {
      job,
      consumer,
      crashes: job.crashes,
      endsAt: now + duration,
      endWithin: (ticks) => {
        attempt.endsAt = Math.min(attempt.endsAt, this.now + ticks);
        host.after(ticks, shortened.resolve);
      },
      aborts: [[TIMED_OUT, now + TIMEOUT, now + TIMEOUT + Math.max(0, this.disturbedUntil - now)]],
      isLost: false,
    };
    this.attempts.add(attempt);
    signal.addEventListener('abort', () => this.#onAbort(attempt, codeOf(signal.reason)));
    if (this.cpuTicks > 0) this.disturb(this.cpuTicks + 3 * SLACK);
    useCpu(this.cpuTicks);
    this.cpuTicks = 0;
    if (duration > 0) await Promise.race([host.sleep(duration), shortened.promise]);
    const failure = this.#failureOf(job);
    // The result of an abandoned handler must be ignored.
    if (this.attempts.has(attempt)) this.#end(attempt, failure);
    if (failure) throw failure.thrown;
  }

  get #deliverable(): Job[] {
    const free = [...this.consumers].filter((each) => !this.isPaused && each.readyAt + SLACK < this.now);
    return this.inState('waiting').filter((job) => free.some((consumer) => this.#mayTake(consumer, job)));
  }

  #isFull(consumer: Slots): boolean {
    const own = this.attemptsOf([consumer]);
    return own.length >= consumer.concurrency || own.some(({ crashes }) => crashes === CRASHES_MAX - 1);
  }

  #mayTake(consumer: Slots, job: Job): boolean {
    if (consumer.isClosing || this.#isFull(consumer)) return false;
    const hasSuspect = this.attempts
      .values()
      .some((each) => each.consumer.thread === consumer.thread && each.crashes >= SUSPECT_CRASHES);
    if (job.crashes >= SUSPECT_CRASHES && hasSuspect) return false;
    return (
      job.key === undefined || this.jobs.values().find(({ key, state }) => key === job.key && state !== 'dead') === job
    );
  }

  #take(consumer: Slots, { payload, id, uniqueId, attempt, orderingKey }: DeliveredMessage<string>): Job {
    const job = this.inState('sent', 'waiting').find((each) => each.payload === payload) as Job;
    const isAllowed = job && !this.isPaused && job.due[0] <= this.now && this.#mayTake(consumer, job);
    this.#run.expect(`an unexpected delivery at ${this.now}`, isAllowed || [payload, job, consumer], true);
    this.#run.expect(
      'a delivery',
      [id, uniqueId, attempt, orderingKey],
      [(job.id ??= id), (job.uniqueId ??= uniqueId), job.attempts + 1, job.key],
    );
    this.#starts.push(this.now);
    this.onEvent();
    return Object.assign(job, { state: 'running' });
  }

  #failureOf({ habit, deferrals, attempts }: Job): HandlerFailure | undefined {
    const run = this.#run;
    if (habit === 'meets outages' && attempts === 0)
      return deferrals === LOST_CALLS_MAX && run.oneIn(3, 'outage') ? outage() : lostCall();
    return run.oneIn(2, 'fails') ? drawFailure(run) : undefined;
  }

  #onAbort(attempt: Attempt, code: string): void {
    if (!this.attempts.has(attempt)) return;
    const isDue = attempt.aborts.some(([reason, from]) => reason === code && from <= this.now);
    this.#run.expect(`an unexpected abort at ${this.now}`, isDue || [code, attempt], true);
    this.#run.reached.add(code);
    this.#end(attempt, code === TIMED_OUT ? { effect: 'attempt', stored: { code } } : 'returned');
  }

  #end(attempt: Attempt, result: HandlerFailure | 'returned' | undefined): void {
    const { job, consumer, isLost } = attempt;
    this.attempts.delete(attempt);
    this.onEvent();
    // While its consumer closes, a failure counts only if the handler has chosen it.
    const isFailure =
      typeof result === 'object' && (!consumer.isClosing || result.effect === 'final' || result.delay !== undefined);
    if (isLost) return;
    if (result === undefined) this.completed++;
    if (result === undefined || job.isCancelled) this.jobs.delete(job);
    else if (isFailure) this.#fail(job, result);
    else job.state = 'waiting';
  }

  #fail(job: Job, { effect, delay, stored = {} }: HandlerFailure): void {
    const isDeferral = effect === 'deferral' || (effect === 'lost call' && job.deferrals < LOST_CALLS_MAX);
    job.crashes = 0;
    job[isDeferral ? 'deferrals' : 'attempts']++;
    const isDead = effect === 'final' || job.attempts === ATTEMPTS;
    if (!isDeferral) this.logs.push(isDead ? 'becomes a dead letter' : 'will be retried');
    else if (delay === undefined) this.logs.push('used no attempt');
    if (isDead) return void Object.assign(job, { state: 'dead', error: stored });
    const wait = delay ?? (isDeferral ? Math.min(30_000, 500 * 2 ** job.deferrals) : BACKOFF);
    Object.assign(job, { state: 'waiting', due: [this.now + wait, this.busyUntil + wait] });
    this.retried++;
  }
}
