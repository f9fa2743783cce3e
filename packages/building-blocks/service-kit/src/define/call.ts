/**
 * One request of a handle. It is sent again only if no member has received it, or if the definition declares that it is
 * safe to repeat. If it fails after a member may have received it, and it is not read-only, its outcome is unknown.
 */
import { optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { askMember, type Outcome } from '../ask-member.ts';
import { CallRecord } from '../calls/call-record.ts';
import { serviceError } from '../errors.ts';
import type { Lifetime } from '../lifetime.ts';
import { HAS_LEFT } from './crash-stop-watch.ts';
import { hasStopped } from './majority-watch.ts';
import { LEFT } from './member-core.ts';
import type { Members } from './members.ts';

/** The pause after every member has failed. */
const PAUSE = { min: 5, max: 250 } as const;
/** How long a repeatable request waits for one member. It doubles with each attempt. @units milliseconds */
const ATTEMPT_MIN = 1_000;

export interface CallPlan {
  readonly request: unknown;
  readonly member: NodeId | undefined;
  readonly timeout: number;
  readonly signal: AbortSignal | undefined;
  readonly isReadOnly: boolean;
  readonly isRepeatable: boolean;
}

type Failure = Exclude<Outcome<unknown>, { kind: 'replied' }>;

export class Call {
  readonly #lifetime: Lifetime;
  readonly #members: Members;
  readonly #plan: CallPlan;
  readonly #record: CallRecord;
  /** Cancels the ask in flight when the signal aborts, the handle closes or the majority is lost. */
  readonly #controller = new AbortController();
  #attemptTimeout: number;
  /** The members that have replied that they have left the protocol. */
  #left: readonly NodeId[] = [];
  #hasFailed = false;
  #isLostTooOften = false;
  /** The error of a member that has stopped with TROUPE_STATE_DIFFERS, which may explain why there is no reply. */
  #stopped: Error | undefined;
  #isHopeless = false;

  constructor(lifetime: Lifetime, members: Members, plan: CallPlan) {
    this.#lifetime = lifetime;
    this.#members = members;
    this.#plan = plan;
    this.#record = new CallRecord(plan.timeout, plan.signal, !plan.isReadOnly).start(lifetime.host.now());
    this.#attemptTimeout = plan.isRepeatable ? ATTEMPT_MIN : Infinity;
  }

  /** Resolves with the core's reply. */
  async run(): Promise<unknown> {
    const { signal } = this.#plan;
    const abort = (): void => this.#controller.abort();
    const stopListening = this.#lifetime.onClose(abort);
    if (signal !== undefined) this.#record.endWith(signal, abort);
    const stopWatching = this.#members.majority?.watch((stopped, isMajorityLost) => {
      this.#stopped = stopped;
      if (isMajorityLost) this.#giveUp(stopped as Error);
    });
    try {
      return await this.#attempts();
    } finally {
      stopWatching?.();
      stopListening();
      this.#record.settle();
    }
  }

  get #timeLeft(): number {
    const { isClosed, host } = this.#lifetime;
    return isClosed || this.#isHopeless || this.#record.isCancelled ? 0 : this.#record.timeLeft(host.now());
  }

  async #attempts(): Promise<unknown> {
    const { host } = this.#lifetime;
    const { request } = this.#plan;
    const { signal } = this.#controller;
    const { majority } = this.#members;
    while (this.#timeLeft > 0) {
      const candidates = this.#candidates();
      let stopped = 0;
      for (const id of candidates) {
        const ref = this.#members.reachable(id);
        const timeout = Math.min(this.#timeLeft, this.#attemptTimeout);
        if (ref === undefined || timeout === 0 || this.#left.includes(id)) continue;
        const sentAt = host.now();
        this.#record.beginAttempt();
        const outcome = await askMember(host, ref, { kind: 'request', request }, { timeout, signal });
        majority?.note(id, outcome.kind === 'unreached' ? outcome.error : undefined);
        if (outcome.kind !== 'replied') this.#onFailure(id, outcome, candidates.length, sentAt);
        else if ((outcome.reply as { readonly kind?: unknown } | null)?.kind === LEFT) this.#onLeft(id, candidates);
        else return outcome.reply;
        if (outcome.kind !== 'unreached' || !hasStopped(outcome.error)) continue;
        stopped++;
        if (stopped === candidates.length || majority?.isLostWithout(stopped)) this.#giveUp(outcome.error);
      }
      if (!this.#isHopeless) await this.#record.pause(this.#lifetime, PAUSE);
    }
    throw this.#error();
  }

  /** Ends the call, because no member can answer it until an operator has acted. */
  #giveUp(stopped: Error): void {
    this.#stopped = stopped;
    this.#isHopeless = true;
    this.#controller.abort();
  }

  /** Throws unless the request can go to another member. The layers above the stopped one have handled it. */
  #onLeft(member: NodeId, candidates: readonly NodeId[]): void {
    this.#record.endAttempt(false);
    this.#members.failed(member);
    this.#left = [...this.#left, member];
    if (this.#plan.isRepeatable && candidates.some((id) => !this.#left.includes(id))) return;
    throw this.#unanswered('TROUPE_SERVICE_MEMBER_LEFT', `the member ${member} ${HAS_LEFT}`, undefined);
  }

  /** Throws if the request must not be sent again. */
  #onFailure(id: NodeId, { kind, error }: Failure, candidates: number, sentAt: number): void {
    const record = this.#record;
    record.last = error;
    record.endAttempt(kind === 'unknown');
    if (!this.#controller.signal.aborted) this.#members.failed(id);
    if (kind === 'unreached') return;
    // A request that crashed one core would crash the others too.
    this.#hasFailed = isFailure(error);
    this.#isLostTooOften = record.countLoss(error, candidates, sentAt, this.#lifetime.host.now());
    if (!this.#plan.isRepeatable || this.#hasFailed || this.#isLostTooOften) throw this.#error();
    this.#attemptTimeout *= 2;
  }

  #candidates(): NodeId[] {
    const { member } = this.#plan;
    const { inOrder, majority } = this.#members;
    if (member === undefined) return majority?.order(inOrder) ?? inOrder;
    this.#mustBeMember(member);
    return [member];
  }

  #mustBeMember(member: NodeId): void {
    const { listed, refs } = this.#members;
    if (listed?.includes(member) === false) throw optionInvalid('member', `one of ${listed.join(', ')}`, member);
    if (listed !== undefined || refs.has(member)) return;
    for (const id of refs.keys()) void this.#members.statusOf(id, PAUSE.max);
  }

  /** Explains why the call ended without a reply. */
  #error(): Error {
    const { signal, timeout } = this.#plan;
    const error = this.#record.last;
    if (this.#lifetime.isClosed) return this.#unanswered('TROUPE_SERVICE_CLOSED', 'the handle is closed.', undefined);
    if (signal?.aborted === true)
      return this.#unanswered('TROUPE_SERVICE_CANCELLED', 'its signal aborted.', signal.reason);
    const stopped = this.#stopped;
    if (stopped !== undefined && this.#isHopeless) {
      if (!this.#record.mayHaveEffect) return stopped;
      return this.#unanswered('TROUPE_STATE_DIFFERS', `too many members have stopped. ${stopped.message}`, stopped);
    }
    if (this.#hasFailed)
      return this.#unanswered('TROUPE_SERVICE_FAILED', `the member failed. ${rootMessage(error)}`, error);
    if (timeout === 0 || isTroupeError(error, 'TROUPE_ASK_TIMEOUT')) {
      const hint =
        stopped === undefined ? '' : ` A member has stopped, so the majority may be missing. ${stopped.message}`;
      return this.#unanswered('TROUPE_SERVICE_TIMEOUT', `it timed out after ${timeout} ms.${hint}`, error);
    }
    if (isTroupeError(error, 'TROUPE_MAILBOX_FULL') || isTroupeError(error, 'TROUPE_REFUSED'))
      return this.#unanswered('TROUPE_SERVICE_OVERLOADED', `the member is overloaded. ${error.message}`, error);
    if (this.#isLostTooOften) {
      const reason = `its member went down in ${this.#record.losses} attempts. Check whether the request crashes their threads. ${rootMessage(error)}`;
      return this.#unanswered('TROUPE_SERVICE_UNAVAILABLE', reason, error);
    }
    const detail = error === undefined ? 'Check handle.status().' : rootMessage(error);
    return this.#unanswered('TROUPE_SERVICE_UNAVAILABLE', `no member could answer it. ${detail}`, error);
  }

  /** @param code the code to use if the request had no effect */
  #unanswered(code: Parameters<typeof serviceError>[0], reason: string, cause: unknown): Error {
    const { member } = this.#plan;
    const { name } = this.#lifetime;
    const data = { name, ...(member !== undefined && { member }) };
    const result = this.#left.length > 0 ? 'did not reach the group' : 'had no effect';
    if (!this.#record.mayHaveEffect)
      return serviceError(code, `A request to '${name}' ${result}: ${reason}`, data, cause);
    const message = `A request to '${name}' may have taken effect, so read the state before you repeat it. It has no reply because ${reason}`;
    return serviceError('TROUPE_SERVICE_OUTCOME_UNKNOWN', message, data, cause);
  }
}

/** Whether the core or its machine threw, or the reply could not be encoded. Other errors concern the connection. */
function isFailure(error: unknown): boolean {
  if (!isTroupeError(error)) return true;
  if (error.code === 'TROUPE_ASK_LOST') return error.cause !== undefined;
  return error.code !== 'TROUPE_NODE_BUSY' && (error.kind === 'failed' || error.kind === 'invalid');
}

function rootMessage(error: unknown): string {
  const cause = isTroupeError(error, 'TROUPE_ASK_LOST') ? (error.cause ?? error) : error;
  return cause instanceof Error ? cause.message : String(cause);
}
