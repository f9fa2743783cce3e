/** Runs the coordinator core in a handle. Each of its messages becomes a call to the decision log or to a participant. */

import { optionInvalid } from '@troupe/actors';
import { type ErrorKind, type NodeId, nodeId, type RequestId, TroupeError, ticks } from '@troupe/protocol';
import type { RaftHandle } from '@troupe/raft/service';
import {
  type ClientHost,
  checkCaller,
  type Lifetime,
  ReplicatedHandle,
  type RequestOptions,
} from '@troupe/service-kit';
import { repliesOnClose } from '../core/transactions/coordinator.ts';
import {
  type AbortCause,
  type CoordinatorCall,
  type Decision,
  type DecisionAnswer,
  type DecisionCommand,
  type DecisionQuery,
  type DecisionResult,
  type OpenTransaction,
  type ParticipantReply,
  type ParticipantRequest,
  type RunReply,
  type RunRequest,
  type TransactionCoordinator,
  type TransactionId,
  transactionCoordinator,
} from '../index.ts';
import { commitError } from './errors.ts';
import { HostDriver } from './host-driver.ts';

export type LogHandle = RaftHandle<DecisionCommand, DecisionQuery, DecisionResult, DecisionAnswer>;

/** Calls a participant. It must settle within a few seconds, and is repeated if it rejects. */
export type CallParticipant = (name: NodeId, request: ParticipantRequest) => Promise<ParticipantReply>;

/** The timeout of one call. @units milliseconds */
export const CALL_MILLISECONDS = 5_000;

/** No participant can have this name, because it is not valid for a directory. */
const LOG = nodeId('/log');
const TIMING = { retryTicks: ticks(50), scanTicks: ticks(500) };

/** The part that `Coordinator` and `TransactionalStore` share. Closing it waits for the commits in progress. */
export abstract class CoordinatorClient<Status> extends ReplicatedHandle<ReadonlyMap<NodeId, Status | Error>> {
  readonly #lifetime: Lifetime;
  readonly #host: ClientHost;
  readonly #log: LogHandle;
  readonly #callParticipant: CallParticipant;
  readonly #driver: HostDriver<TransactionCoordinator>;
  readonly #waiting = new Map<RequestId, (reply: RunReply) => void>();
  /** The calls in flight. The core's retransmissions of these are dropped. */
  readonly #calls = new Set<string>();
  #nextRequest = 1;
  #onIdle: (() => void) | undefined;

  /** @internal */
  constructor(
    lifetime: Lifetime,
    { log, abandonedBelow }: { readonly log: LogHandle; readonly abandonedBelow: TransactionId },
    callParticipant: CallParticipant,
  ) {
    super(lifetime);
    const { host } = lifetime;
    this.#lifetime = lifetime;
    this.#host = host;
    this.#log = log;
    this.#callParticipant = callParticipant;
    const options = { log: LOG, abandonedBelow, ...TIMING };
    this.#driver = new HostDriver(host, transactionCoordinator, options, {
      send: (to, call) => this.#send(to, call as CoordinatorCall),
      reply: (id, reply) => this.#settle(id, reply),
      indicate: ({ kind, ...details }) => {
        if (kind === 'split') host.log.error(details, 'a participant did not follow the outcome of a transaction');
        else host.log.debug(details, 'recovering a transaction');
      },
    });
    lifetime.defer(async () => {
      if (this.#waiting.size > 0) await lifetime.untilDone((done) => (this.#onIdle = done));
      this.#driver.stop();
      const replies = repliesOnClose(this.#driver.state);
      for (const id of this.#waiting.keys()) this.#settle(id, replies.get(id) ?? CLOSED);
    });
    this.#driver.step((driver, now) => driver.start(now, false));
  }

  /** The member that leads the decision log, as far as this handle knows. */
  get leader(): NodeId | null {
    return this.#log.leader;
  }

  /**
   * Returns the outcome of a transaction. It is `'unknown'` for an id that was never assigned, or for a finished
   * transaction that is not among the latest 65,536.
   *
   * @throws (rejects) the errors of a Raft handle's `read`
   */
  async outcome(id: TransactionId, options?: RequestOptions): Promise<Decision | 'undecided' | 'unknown'> {
    // The error of a transaction that never got an id has the id null.
    if (id !== null && !Number.isSafeInteger(id)) throw optionInvalid('the id of a transaction', 'an integer', id);
    const answer = await this.log.read({ kind: 'outcome', id }, options);
    return answer.kind === 'outcome' ? answer.outcome : 'unknown';
  }

  /**
   * Lists the transactions of all coordinators that some participant has not acknowledged yet.
   *
   * @throws (rejects) the errors of a Raft handle's `read`
   */
  async pending(options?: RequestOptions): Promise<readonly OpenTransaction[]> {
    const answer = await this.log.read({ kind: 'scan' }, options);
    return answer.kind === 'scanned' ? answer.open : [];
  }

  /** @internal An actor's handles share the log's handle, which therefore may still be open. @throws TROUPE_RAFT_CLOSED */
  protected get log(): LogHandle {
    if (!this.#lifetime.isClosed) return this.#log;
    throw new TroupeError('TROUPE_RAFT_CLOSED', `The handle to '${this.name}' is closed. Attach again.`);
  }

  /** @internal @throws TROUPE_COMMIT_CLOSED */
  protected mustBeOpen(): void {
    if (this.#lifetime.isClosed)
      throw commitError('TROUPE_COMMIT_CLOSED', 'Cannot run the transaction: the handle is closed.');
  }

  /**
   * @internal Runs a transaction. Use `failureOf` to interpret the reply.
   *
   * @param limits cancel the transaction. By default, only its own timeouts apply.
   */
  protected submit(request: RunRequest, { signal, timeout = Infinity }: RequestOptions): Promise<RunReply> {
    this.mustBeOpen();
    checkCaller(signal);
    if (signal?.aborted === true) return Promise.resolve(CANCELLED);
    const id = this.#nextRequest++;
    return new Promise((resolve) => {
      const cancel = (): void =>
        this.#host.detached(() => this.#driver.step((driver, now) => driver.request(now, null, { cancel: id })));
      const cancelTimer = timeout === Infinity ? undefined : this.#host.after(timeout, cancel);
      signal?.addEventListener('abort', cancel);
      this.#waiting.set(id, (reply) => {
        cancelTimer?.();
        signal?.removeEventListener('abort', cancel);
        resolve(reply);
      });
      this.#driver.step((driver, now) => driver.request(now, id, request));
    });
  }

  #settle(id: RequestId, reply: RunReply): void {
    this.#waiting.get(id)?.(reply);
    this.#waiting.delete(id);
    if (this.#waiting.size === 0) this.#onIdle?.();
  }

  #send(to: NodeId, call: CoordinatorCall): void {
    const key = `${to} ${call.kind} ${'id' in call ? call.id : 'token' in call ? call.token : ''}`;
    if (this.#calls.has(key)) return;
    this.#calls.add(key);
    // A transaction that has begun must finish, even if its caller is abandoned.
    const called = this.#host.detached(() => this.#call(to, call));
    called.then(
      (reply) => {
        this.#calls.delete(key);
        this.#driver.step((driver, now) => driver.message(now, to, reply));
      },
      (error: unknown) => {
        this.#calls.delete(key);
        this.#host.log.debug({ err: error, to, call: call.kind }, 'a call of a transaction coordinator failed');
      },
    );
  }

  #call(to: NodeId, call: CoordinatorCall): Promise<TransactionCoordinator['Message']> {
    if (to !== LOG) return this.#callParticipant(to, call as ParticipantRequest);
    return call.kind === 'scan' ? this.#log.read(call) : this.#log.propose(call as DecisionCommand);
  }
}

/** The reply for a transaction whose signal had aborted before it began. */
export const CANCELLED: RunReply = {
  id: null,
  outcome: 'abort',
  cause: { kind: 'cancelled', participant: null, reason: null },
  pending: [],
  split: [],
};

/** The reply for a transaction that had no id when its handle closed. No participant has received it. */
const CLOSED: RunReply = { ...CANCELLED, cause: { kind: 'closed', participant: null, reason: null } };

const KINDS: Readonly<Record<AbortCause['kind'], ErrorKind>> = {
  vote: 'failed',
  timeout: 'timeout',
  'log-unavailable': 'unavailable',
  overloaded: 'overloaded',
  recovery: 'timeout',
  cancelled: 'cancelled',
  closed: 'closed',
};

const CAUSES: Readonly<Record<AbortCause['kind'], (cause: AbortCause) => string>> = {
  vote: ({ participant, reason }) => `'${participant}' voted no: ${reason}`,
  timeout: ({ participant }) => `'${participant}' did not vote in time`,
  'log-unavailable': () => 'the decision log did not answer in time. Check that a majority of its members is running',
  overloaded: ({ participant }) =>
    participant === null
      ? 'too many transactions are in progress'
      : `'${participant}' has too many unfinished transactions. Check that it and its resource are running`,
  recovery: () => 'it took so long that recovery took it over',
  cancelled: () => 'its signal aborted',
  closed: () => 'the handle closed before it began',
};

/** Returns the caller's error, or undefined if the transaction committed. */
export function failureOf({ id, outcome, cause, split }: RunReply): Error | undefined {
  const name = id === null ? 'The transaction' : `Transaction ${id}`;
  if (split.length > 0)
    return commitError(
      'TROUPE_COMMIT_SPLIT',
      `${name} was decided as '${outcome}', but ${split.join(', ')} reported the opposite. Repair their data by hand.`,
      { id, decision: outcome, participants: split },
    );
  if (outcome === 'unknown')
    return commitError(
      'TROUPE_COMMIT_OUTCOME_UNKNOWN',
      `${name} may have committed: its outcome was not confirmed. Recovery will complete it. Call outcome(id) before you repeat it.`,
      { id },
    );
  if (cause === null) return undefined;
  const { kind, participant, reason } = cause;
  const data = { id, cause: kind, participant, reason };
  const message = `${name} was aborted: ${CAUSES[kind](cause)}.`;
  return commitError('TROUPE_COMMIT_ABORTED', message, data, undefined, KINDS[kind]);
}
