/** Hosts the orchestrator core for one epoch: runs its timers and attempts, and writes its records in batches. */
import { type Core, CoreDriver, type RequestId, type Ticks } from '@troupe/protocol';
import type { Cancel, ClientHost, ShutdownPhase } from '@troupe/service-kit';
import {
  type AttemptOutcome,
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

/** A batch is split into writes of about this size. */
const WRITE_BYTES = 2 ** 20;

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
  /** Returns the phase of the shutdown, if one has begun. */
  readonly shutdown: () => ShutdownPhase | undefined;
  /** Called when a saga can make no more progress in this session, because the shutdown has interrupted an attempt. */
  readonly onInterrupted: (id: string) => void;
  /** Called during a step of the core, so it must not call the session. */
  readonly onEvent: (event: SagaEvent) => void;
}

export class Session {
  readonly #setup: SessionSetup;
  readonly #driver: CoreDriver<Orchestrator>;
  readonly #timers = new Map<number, Cancel>();
  readonly #attempts = new Map<number, Attempt>();
  readonly #replies = new Map<RequestId, (reply: SagaReply) => void>();
  /** The latest unwritten record of each saga. */
  #batch = new Map<string, SagaWrite>();
  #lastSequence = -1;
  #nextRequest = 0;
  #wake: (() => void) | undefined;
  #isStopping = false;

  /** @throws TROUPE_SAGA_DEFINITION_CHANGED */
  constructor(setup: SessionSetup) {
    const { host, options, claim, onEvent } = setup;
    this.#setup = setup;
    this.#driver = new CoreDriver<Orchestrator>(
      this.#interruptible(orchestrator()),
      options,
      {
        choose: (label, n) => host.choose(label, n),
        setTimer: (ticket, delay) => {
          const fire = (): void => {
            this.#timers.delete(ticket);
            this.#driver.timeout(this.#now(), ticket);
          };
          this.#timers.set(ticket, host.after(delay, fire));
        },
        cancelTimer: (ticket) => {
          this.#timers.get(ticket)?.();
          this.#timers.delete(ticket);
        },
        persist: (sequence, write) => {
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
    this.#driver.request(this.#now(), id, request);
  }

  /**
   * Resumes the stored sagas, and runs until `stop` is called or another orchestrator takes over.
   *
   * @throws (rejects) The error of a failed write.
   */
  async run(): Promise<void> {
    try {
      this.#driver.start(this.#now(), true);
      for (let isLast = false; !isLast; ) {
        if (this.#batch.size === 0 && !this.#isStopping) await this.#idle();
        isLast = this.#isStopping;
        const sequence = this.#batch.size === 0 ? undefined : this.#lastSequence;
        if (!(await this.#writeBatch())) return;
        if (sequence !== undefined) this.#driver.persisted(this.#now(), sequence);
      }
    } finally {
      this.stop();
      for (const cancel of this.#timers.values()) cancel();
    }
  }

  /** Aborts the attempts in flight, and makes `run` end once the outcomes that are already known are written. */
  stop(): void {
    this.#isStopping = true;
    this.#wake?.();
    const reason = stopped();
    for (const attempt of this.#attempts.values()) attempt.abort(reason);
    this.#attempts.clear();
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
    const { log } = this.#setup;
    const batch = this.#batch;
    this.#batch = new Map();
    let writes: EncodedWrite[] = [];
    let bytes = 0;
    for (const write of batch.values()) {
      if (bytes >= WRITE_BYTES) {
        if (!(await log.write(writes))) return false;
        [writes, bytes] = [[], 0];
      }
      const encoded = write.saga === null ? null : encodeWrite(write);
      writes.push([write.id, encoded]);
      bytes += encoded?.length ?? write.id.length;
    }
    return await log.write(writes);
  }

  #execute(request: Orchestrator['LowerRequest'], token: number): void {
    if (request.kind === 'abort') {
      this.#attempts.get(request.token)?.abort(sagaError('TROUPE_SAGA_STEP_TIMEOUT', 'The attempt timed out.'));
      this.#attempts.delete(request.token);
      return;
    }
    if (this.#isStopping) return;
    const { options, surroundings } = this.#setup;
    const plan = options.plans.find(({ version }) => version === request.saga.version) as Version;
    const attempt = new Attempt(plan.steps[request.step] as DefinedStep, request, surroundings);
    this.#attempts.set(token, attempt);
    void attempt.outcome.then((outcome) => {
      if (this.#attempts.delete(token)) this.#driver.replied(this.#now(), token, outcome);
    });
  }

  /** Hides interrupted attempts from the core. The log still shows them as running, so the next session repeats them. */
  #interruptible(core: Core<Orchestrator>): Core<Orchestrator> {
    const step: Core<Orchestrator>['step'] = (state, event, out) => {
      if (event.kind !== 'timeout' && event.kind !== 'replied') return core.step(state, event, out);
      const token = event.kind === 'timeout' ? event.timer : event.token;
      const activity = this.#isInterrupted(event.kind === 'timeout' ? 'failed' : event.reply.kind)
        ? state.activities.get(token)
        : undefined;
      if (activity === undefined || activity.kind === 'backoff') return core.step(state, event, out);
      this.#setup.host.soon(() => {
        this.#attempts.get(token)?.abort(stopped());
        this.#attempts.delete(token);
        this.#setup.onInterrupted(activity.id);
      });
    };
    return { ...core, step };
  }

  /**
   * A shutdown may itself cause a failure, which must then count as it does in a crash. While a drain still waits for
   * queued messages, the participants are running, so their rejections count.
   */
  #isInterrupted(outcome: AttemptOutcome['kind']): boolean {
    if (outcome === 'succeeded') return false;
    const phase = this.#isStopping ? 'stopping' : this.#setup.shutdown();
    return phase === 'stopping' || (phase === 'draining' && outcome === 'failed');
  }

  #now(): Ticks {
    return Math.floor(this.#setup.host.now()) as Ticks;
  }
}

function stopped(): Error {
  return sagaError('TROUPE_SAGA_NOT_RUNNING', 'The orchestrator stopped. Its successor repeats this attempt.');
}
