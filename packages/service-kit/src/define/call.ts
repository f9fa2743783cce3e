/**
 * One request of a handle. It is sent again only if no member has received it, or if the definition declares that it is
 * safe to repeat. If it fails after a member may have received it, and it is not read-only, its outcome is unknown.
 */
import { optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { askMember } from '../ask-member.ts';
import { serviceError } from '../errors.ts';
import type { Lifetime } from '../lifetime.ts';
import type { Members } from './members.ts';

/** The pause after every member has failed. It doubles up to `PAUSE_MAX`. @units milliseconds */
const PAUSE_MIN = 5;
const PAUSE_MAX = 250;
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

export class Call {
  readonly #lifetime: Lifetime;
  readonly #members: Members;
  readonly #plan: CallPlan;
  readonly #deadline: number;
  readonly #controller = new AbortController();
  #mayBeDelivered = false;
  #hasFailed = false;
  /** How many attempts ended because the member stopped or became unreachable. */
  #losses = 0;
  #lastError: unknown;

  constructor(lifetime: Lifetime, members: Members, plan: CallPlan) {
    this.#lifetime = lifetime;
    this.#members = members;
    this.#plan = plan;
    this.#deadline = lifetime.host.now() + plan.timeout;
  }

  /** Resolves with the core's reply. */
  async run(): Promise<unknown> {
    const { signal } = this.#plan;
    const abort = (): void => this.#controller.abort();
    const stopListening = this.#lifetime.onClose(abort);
    if (signal?.aborted === true) abort();
    signal?.addEventListener('abort', abort);
    try {
      return await this.#attempts();
    } finally {
      stopListening();
      signal?.removeEventListener('abort', abort);
    }
  }

  get #left(): number {
    return this.#controller.signal.aborted ? 0 : this.#deadline - this.#lifetime.host.now();
  }

  /**
   * The request itself may end each thread that receives it, so unlimited attempts would exhaust the restart limit of
   * every node. The loss of a minority of the members does not end a call.
   */
  get #isLostTooOften(): boolean {
    const candidates = this.#plan.member === undefined ? this.#members.refs.size : 1;
    return this.#losses > Math.max(1, candidates / 2);
  }

  async #attempts(): Promise<unknown> {
    const { request, member, isRepeatable } = this.#plan;
    const { signal } = this.#controller;
    let attemptTimeout = isRepeatable ? ATTEMPT_MIN : Infinity;
    for (let pause = PAUSE_MIN; this.#left > 0; pause = Math.min(2 * pause, PAUSE_MAX)) {
      if (member !== undefined) this.#mustBeMember(member);
      for (const id of member === undefined ? this.#members.inOrder : [member]) {
        const ref = this.#members.reachable(id);
        const timeout = Math.min(this.#left, attemptTimeout);
        if (ref === undefined || timeout <= 0) continue;
        const outcome = await askMember(this.#lifetime.host, ref, { kind: 'request', request }, { timeout, signal });
        if (outcome.kind === 'replied') return outcome.reply;
        this.#lastError = outcome.error;
        if (!signal.aborted) this.#members.failed(id);
        if (outcome.kind === 'unreached') continue;
        this.#mayBeDelivered = true;
        // A request that crashed one core would crash the others too.
        this.#hasFailed = isFailure(outcome.error);
        if (isTroupeError(outcome.error, 'TROUPE_NODE_DOWN') || isTroupeError(outcome.error, 'TROUPE_ASK_LOST'))
          this.#losses++;
        if (!isRepeatable || this.#hasFailed || this.#isLostTooOften) throw this.#error();
        attemptTimeout *= 2;
      }
      if (this.#left > 0) await this.#sleep(Math.min(pause, this.#left));
    }
    throw this.#error();
  }

  #mustBeMember(member: NodeId): void {
    const { listed, refs } = this.#members;
    if (listed?.includes(member) === false) throw optionInvalid('member', `one of ${listed.join(', ')}`, member);
    if (listed !== undefined || refs.has(member)) return;
    for (const id of refs.keys()) void this.#members.statusOf(id, PAUSE_MAX);
  }

  #sleep(delay: number): Promise<void> {
    const { signal } = this.#controller;
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        signal.removeEventListener('abort', wake);
        resolve();
      };
      const cancel = this.#lifetime.host.after(delay, wake);
      signal.addEventListener('abort', wake);
    });
  }

  /** Explains why the call ended without a reply. */
  #error(): Error {
    const { signal, timeout } = this.#plan;
    const error = this.#lastError;
    if (this.#lifetime.isClosed) return this.#unanswered('TROUPE_SERVICE_CLOSED', 'the handle is closed.', undefined);
    if (signal?.aborted === true)
      return this.#unanswered('TROUPE_SERVICE_CANCELLED', 'its signal aborted.', signal.reason);
    if (this.#hasFailed)
      return this.#unanswered('TROUPE_SERVICE_FAILED', `the member failed. ${rootMessage(error)}`, error);
    if (timeout === 0 || isTroupeError(error, 'TROUPE_ASK_TIMEOUT'))
      return this.#unanswered('TROUPE_SERVICE_TIMEOUT', `it timed out after ${timeout} ms.`, error);
    if (isTroupeError(error, 'TROUPE_MAILBOX_FULL') || isTroupeError(error, 'TROUPE_REFUSED'))
      return this.#unanswered('TROUPE_SERVICE_OVERLOADED', `the member is overloaded. ${error.message}`, error);
    if (this.#isLostTooOften) {
      const reason = `its member went down in ${this.#losses} attempts. Check whether the request crashes their threads. ${rootMessage(error)}`;
      return this.#unanswered('TROUPE_SERVICE_UNAVAILABLE', reason, error);
    }
    const detail = error === undefined ? 'Check handle.status().' : rootMessage(error);
    return this.#unanswered('TROUPE_SERVICE_UNAVAILABLE', `no member could answer it. ${detail}`, error);
  }

  /** @param code the code to use if the request had no effect */
  #unanswered(code: Parameters<typeof serviceError>[0], reason: string, cause: unknown): Error {
    const { member, isReadOnly } = this.#plan;
    const { name } = this.#lifetime;
    const data = { name, ...(member !== undefined && { member }) };
    if (isReadOnly || !this.#mayBeDelivered)
      return serviceError(code, `A request to '${name}' had no effect: ${reason}`, data, cause);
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
