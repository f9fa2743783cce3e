/** Hosts the orchestrator core for one epoch: runs its timers and attempts, and writes its records in batches. */
import { CoreDriver, type RequestId, type Ticks } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { Cancel, ClientHost, ShutdownPhase } from '@troupe/service-kit';
import {
  type Abort,
  encodeWrite,
  type Orchestrator,
  type OrchestratorOptions,
  type OrchestratorState,
  orchestrator,
  type SagaEvent,
  type SagaReply,
  type SagaRequest,
  type SagaWrite,
} from '../index.ts';
import { Attempt, type Surroundings } from './attempt.ts';
import { sagaError } from './errors.ts';
import type { Claim, EncodedWrite, SagaLog } from './log.ts';
import type { DefinedStep } from './steps.ts';
import type { UnwrittenOutcomes } from './unwritten.ts';

/** A batch is split into writes of about this size. */
const WRITE_BYTES = threshold('saga.session.writeBytes', 2 ** 20, [1, 64, 1_024]);
/** A timer that is this late was held up by a blocked thread. @units milliseconds */
const LATE_MILLISECONDS = 500;
/** How long such a timer then waits, so that the answers that have arrived meanwhile come first. @units milliseconds */
const CATCH_UP_MILLISECONDS = 50;
/** An action that `cancel` has aborted is logged if it is still running after this time. @units milliseconds */
const ABORT_IGNORED_MILLISECONDS = 30_000;

/** One version of a definition. */
export interface Version {
  readonly version: number;
  readonly steps: readonly DefinedStep[];
}

export interface SessionSetup {
  readonly host: ClientHost;
  readonly log: SagaLog;
  readonly claim: Claim;
  readonly options: OrchestratorOptions & { readonly plans: readonly Version[] };
  readonly surroundings: Surroundings;
  readonly unwritten: UnwrittenOutcomes;
  /** How long a step may block the thread. @units milliseconds */
  readonly blockMax: number;
  /** Resolves when the orchestrator has handled the messages that are now in its mailbox. Never rejects. */
  readonly flushMailbox: () => Promise<unknown>;
  /** Called when a saga can make no more progress in this session, because the shutdown has interrupted an attempt. */
  readonly onInterrupted: (id: string) => void;
  /** Called during a step of the core, so it must not call the session. */
  readonly onEvent: (event: SagaEvent) => void;
  /** Called during a step of the core, when a finished saga has been removed. */
  readonly onForgotten: (id: string) => void;
}

export class EpochHost {
  readonly #setup: SessionSetup;
  readonly #driver: CoreDriver<Orchestrator>;
  readonly #timers = new Map<number, Cancel>();
  readonly #attempts = new Map<number, Pick<Attempt, 'abort' | 'delayedStart' | 'outcome'>>();
  /** The tokens of the attempts whose failure waits for `flushMailbox`. They no longer time out. */
  readonly #failing = new Set<number>();
  readonly #replies = new Map<RequestId, (reply: SagaReply) => void>();
  /** The latest unwritten record of each saga. */
  #batch = new Map<string, SagaWrite>();
  /** Stored times must mean the same to the next orchestrator, so the core's clock starts at the wall-clock time. */
  readonly #clockOffset: number;
  /** Until then, a step that was interrupted by a takeover may be about to block this thread too. */
  #mayBlockUntil = -Infinity;
  #lastSequence = -1;
  #nextRequest = 0;
  #wake: (() => void) | undefined;
  #isStopping = false;

  /** @throws TROUPE_SAGA_DEFINITION_CHANGED */
  constructor(setup: SessionSetup) {
    const { host, options, claim, onEvent, onForgotten } = setup;
    this.#setup = setup;
    this.#clockOffset = host.wall() - host.now();
    this.#driver = new CoreDriver<Orchestrator>(
      orchestrator(),
      options,
      {
        choose: (label, n) => host.choose(label, n),
        setTimer: (ticket, delay) => this.#setTimer(ticket, delay, host.now() + delay + LATE_MILLISECONDS),
        cancelTimer: (ticket) => {
          this.#timers.get(ticket)?.();
          this.#timers.delete(ticket);
        },
        persist: (sequence, write) => {
          if (write.saga === null) onForgotten(write.id);
          this.#batch.set(write.id, write);
          this.#lastSequence = sequence;
          this.#wake?.();
        },
        reply: (id, reply) => {
          this.#replies.get(id)?.(reply);
          this.#replies.delete(id);
        },
        indicate: onEvent,
        request: (request, token) => this.#execute(request, token as number),
        send: () => {},
        apply: () => {},
      },
      claim.sagas,
    );
  }

  get epoch(): number {
    return this.#setup.claim.epoch;
  }

  get state(): OrchestratorState {
    return this.#driver.state;
  }

  request(request: SagaRequest, onReply: (reply: SagaReply) => void): void {
    const id = this.#nextRequest++ as RequestId;
    this.#replies.set(id, onReply);
    this.#driver.request(this.now(), id, request);
  }

  /** From now on, the failures that the shutdown may cause use up no attempt. */
  notify(phase: ShutdownPhase | 'stopped'): void {
    if (!this.#isStopping) this.#driver.request(this.now(), null, { kind: 'shutdown', phase });
  }

  /**
   * Resumes the stored sagas, and runs until `stop` is called or another orchestrator takes over.
   *
   * @param shutdown The phase of the shutdown, if one has already begun.
   * @throws (rejects) The error of a failed write.
   */
  async run(shutdown: ShutdownPhase | undefined): Promise<void> {
    try {
      this.#driver.start(this.now(), true);
      if (shutdown !== undefined) this.notify(shutdown);
      const { host, log } = this.#setup;
      const wasCrashed = ({ saga }: SagaWrite) => saga?.steps.some(({ progress }) => progress && progress.crashes > 0);
      if (log.renewEvery !== undefined && this.#batch.values().some(wasCrashed))
        this.#mayBlockUntil = host.now() + log.renewEvery;
      for (let isLast = false; !isLast;) {
        if (this.#batch.size === 0 && !this.#isStopping) await this.#idle();
        isLast = this.#isStopping;
        const sequence = this.#batch.size === 0 ? undefined : this.#lastSequence;
        if (!(await this.#writeBatch())) return;
        if (sequence !== undefined) this.#driver.persisted(this.now(), sequence);
      }
    } finally {
      this.#isStopping = true;
      for (const attempt of this.#attempts.values()) attempt.abort(abortError('shutdown'));
      this.#attempts.clear();
      for (const cancel of this.#timers.values()) cancel();
      this.#setup.unwritten.collect(this.state);
    }
  }

  /** Interrupts the attempts in flight, and makes `run` end once that and the known outcomes are written. */
  stop(): void {
    this.notify('stopped');
    this.#isStopping = true;
    this.#wake?.();
  }

  /** Returns the time of the core. */
  now(): Ticks {
    return Math.floor(this.#setup.host.now() + this.#clockOffset) as Ticks;
  }

  #setTimer(ticket: number, delay: number, lateAt: number, length = delay): void {
    const { host } = this.#setup;
    const fire = (): void => {
      // The driver numbers its tickets itself. The core names an attempt's timer by the attempt's token.
      const token = this.#driver.timerOf(ticket) as number;
      // A timeout does not include the wait for a time slice.
      const left = Math.min(length, (this.#attempts.get(token)?.delayedStart ?? -Infinity) + length - host.now());
      if (left > 0) return this.#setTimer(ticket, left, host.now() + left + LATE_MILLISECONDS, length);
      if (host.now() > lateAt || this.#failing.has(token))
        return this.#setTimer(ticket, CATCH_UP_MILLISECONDS, Infinity, length);
      this.#timers.delete(ticket);
      this.#driver.timeout(this.now(), ticket);
    };
    this.#timers.set(ticket, host.after(delay, fire));
  }

  /** Waits for a record or the next renewal of the lease. Records from the same turn share a batch. */
  async #idle(): Promise<void> {
    const { host, log } = this.#setup;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = log.renewEvery === undefined ? undefined : host.after(log.renewEvery, resolve);
    this.#wake = () => {
      this.#wake = undefined;
      host.soon(resolve);
    };
    await promise;
    cancel?.();
  }

  async #writeBatch(): Promise<boolean> {
    const { log, host, blockMax } = this.#setup;
    const leaseMin = host.now() < this.#mayBlockUntil ? blockMax : 0;
    const batch = this.#batch;
    this.#batch = new Map();
    let writes: EncodedWrite[] = [];
    let bytes = 0;
    for (const write of batch.values()) {
      if (bytes >= WRITE_BYTES.value) {
        if (!(await log.write(writes, leaseMin))) return false;
        [writes, bytes] = [[], 0];
      }
      const encoded = write.saga === null ? null : encodeWrite(write);
      writes.push([write.id, encoded]);
      bytes += encoded?.length ?? write.id.length;
    }
    return await log.write(writes, leaseMin);
  }

  #execute(request: Orchestrator['LowerRequest'], token: number): void {
    const { host, options, surroundings, unwritten, flushMailbox, onInterrupted } = this.#setup;
    if (request.kind === 'abort') {
      const attempt = this.#attempts.get(request.token);
      if (request.reason !== 'cancel') this.#attempts.delete(request.token);
      else if (attempt !== undefined) this.#logIfIgnored(request.token, attempt.outcome);
      attempt?.abort(abortError(request.reason));
      if (request.reason === 'shutdown' && this.state.shutdown !== 'stopped')
        host.soon(() => onInterrupted(request.id));
      return;
    }
    const plan = options.plans.find(({ version }) => version === request.saga.version) as Version;
    const known = unwritten.find(request);
    const attempt =
      known === undefined
        ? new Attempt(plan.steps[request.step] as DefinedStep, request, surroundings)
        : { outcome: Promise.resolve(known), delayedStart: undefined, abort() {} };
    this.#attempts.set(token, attempt);
    void attempt.outcome.then(async (outcome) => {
      if ((outcome.kind === 'failed' || outcome.kind === 'rejected') && this.#attempts.has(token)) {
        // The cause may be a shutdown whose notification is still in the mailbox.
        this.#failing.add(token);
        await flushMailbox();
        this.#failing.delete(token);
      }
      if (this.#attempts.delete(token)) this.#driver.replied(this.now(), token, outcome);
    });
  }

  #logIfIgnored(token: number, outcome: Promise<unknown>): void {
    const { host } = this.#setup;
    const cancel = host.after(ABORT_IGNORED_MILLISECONDS, () => {
      const activity = this.state.activities.get(token);
      if (this.#isStopping || !activity?.isCancelled) return;
      const step = this.state.runs.get(activity.id)?.latest.steps[activity.step]?.name;
      host.log.warn({ saga: activity.id, step }, 'Compensations wait for a cancelled action that ignores its signal.');
    });
    void outcome.then(cancel);
  }
}

function abortError(reason: Abort['reason']): Error {
  if (reason === 'timeout') return sagaError('TROUPE_SAGA_STEP_TIMEOUT', 'The attempt timed out.');
  if (reason === 'cancel') return sagaError('TROUPE_SAGA_CANCELLED', 'The saga was cancelled.');
  return sagaError('TROUPE_SAGA_NOT_RUNNING', 'The orchestrator stopped. Its successor repeats this attempt.');
}
