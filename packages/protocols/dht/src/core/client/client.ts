/**
 * The client's logic: validation, routing, batching, retries and the session token. It performs no I/O, so the same
 * code runs in a service and in the simulator.
 *
 * Operations go straight to their replicas where possible (`direct-path.ts`), and otherwise to a coordinating member.
 *
 * A write is retried only after a failure that certainly had no effect. A second attempt would be a second version, and
 * a delayed first attempt could then overwrite a later write or undo a delete.
 */
import type { NodeId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { checkOperation, isStrongKey, type Operation, type Result } from '../data/operations.ts';
import type { PartitionStrategy } from '../data/options.ts';
import { errorOf, type Failure, failure, invalid } from '../errors.ts';
import { isInteger } from '../guards.ts';
import { BATCH_BYTES_MAX, BATCH_LENGTH_MAX, bytesOf, type Call } from '../messages/call.ts';
import type { BatchReply, BatchRequest } from '../messages/requests.ts';
import { partitionOf, placementOf, type Replicas } from '../ring/placement.ts';
import { findMember, type Ring } from '../ring/ring.ts';
import { type DirectHost, DirectPath } from './direct-path.ts';

/** The I/O that a {@link DhtClient} needs. No method may call its callback synchronously. */
export interface DhtClientHost {
  /** The current time, in ticks. */
  now(): number;
  /** Calls `action` after a delay. A delay of 0 means after the current turn, which lets operations form a batch. */
  after(ticks: number, action: () => void): void;
  /**
   * Sends a batch and calls `done` exactly once. Pass `'not-sent'` if the member certainly did not receive the batch,
   * and `'no-reply'` after a timeout or a crash.
   */
  send(member: NodeId, request: BatchRequest, done: (reply: BatchOutcome) => void): void;
  /** Lets the client contact replicas itself. Without it, a member coordinates every operation. */
  readonly direct?: DirectHost | undefined;
  /** Runs an operation on a strong key through the control machine, and calls `done` exactly once. */
  strong(operation: Operation, done: (result: Result) => void): void;
}

/** What became of a batch. */
export type BatchOutcome = BatchReply | Failure | 'not-sent' | 'no-reply';

/** The options of a {@link DhtClient}. Times are in ticks. */
export interface DhtClientOptions {
  /** The member to use while it is reachable, such as one on the same thread. By default, batches rotate. */
  readonly preferred?: NodeId | undefined;
  /** With `'wait'`, the client retries until `waitTicks` have passed. Otherwise it tries each member at most once. */
  readonly partitionStrategy?: PartitionStrategy | undefined;
  /** @default 30000 */
  readonly waitTicks?: number | undefined;
  /** The pause between rounds of attempts. A member that did not reply is avoided ten times as long. @default 100 */
  readonly retryTicks?: number | undefined;
}

/** A batch of reads fails if its reply is too large for one message. This many values of the largest size fit. */
export const RETRY_BATCH_LENGTH_MAX: Threshold = threshold('dht.client.retryBatchLengthMax', 16, [1, 2]);
/** The number of members that a call tries in one round. */
const ATTEMPTS_MAX = 5;
const MEMORY_FULL = 'TROUPE_SERVICE_MEMORY_FULL';
const NONE: readonly NodeId[] = [];

/**
 * One session with a store. Operations submitted in the same turn travel in one batch. Concurrent operations can take
 * effect in any order.
 *
 * @example
 * const client = new DhtClient(ring, host);
 * client.submit({ kind: 'put', key: 'a', value: '1', level: 'causal' }, (result) => console.log(result.kind));
 */
export class DhtClient {
  readonly #host: DhtClientHost;
  readonly #options: DhtClientOptions;
  readonly #retryTicks: number;
  readonly #avoidedUntil = new Map<NodeId, number>();
  readonly #direct: DirectPath | undefined;
  #ring: Ring;
  #members: readonly NodeId[];
  #placement: readonly Replicas[] | undefined;
  #queue: Call[] = [];
  #queuedAt = 0;
  #turn = 0;
  #token = 0;

  constructor(ring: Ring, host: DhtClientHost, options: DhtClientOptions = {}) {
    this.#host = host;
    this.#options = options;
    this.#retryTicks = options.retryTicks ?? 100;
    this.#ring = ring;
    this.#members = coordinatorsOf(ring);
    this.#direct =
      host.direct &&
      new DirectPath(host, host.direct, {
        preferred: options.preferred,
        retryTicks: this.#retryTicks,
        view: () => ({ ring: this.#ring, placement: this.#replicas }),
        token: () => this.#token,
        learn: (token, newer) => this.#learn(token, newer),
        avoided: () => [...this.#avoidedUntil.keys()],
        avoid: (member) => this.#avoid(member),
        coordinate: (call) => this.#requeue(call),
      });
  }

  /** The newest ring that this client has seen. */
  get ring(): Ring {
    return this.#ring;
  }

  /** The session token: a hybrid logical clock value that covers everything this client has read or written. */
  get token(): number {
    return this.#token;
  }

  /**
   * Continues another client's session. Later writes are ordered after everything that the token covers.
   *
   * @throws TROUPE_DHT_INVALID
   */
  resume(token: number): void {
    if (!isInteger(token)) throw errorOf(invalid('a session token', token));
    this.#token = Math.max(this.#token, token);
  }

  /** Adopts a ring if it is newer. Replies also carry newer rings. */
  adopt(ring: Ring): void {
    if (ring.epoch <= this.#ring.epoch) return;
    this.#ring = ring;
    this.#members = coordinatorsOf(ring);
    this.#placement = undefined;
  }

  /**
   * Runs an operation and calls `done` exactly once. An invalid operation fails synchronously.
   *
   * @param isAbandoned Once it returns `true`, an attempt that fails at a coordinator is not repeated.
   * @returns the call, if `replace` can change it
   */
  submit(operation: Operation, done: (result: Result) => void, isAbandoned?: () => boolean): Call | undefined {
    const { layout } = this.#ring;
    const problem = checkOperation(layout, operation);
    if (problem !== undefined) done(problem);
    else if (isStrongKey(layout, operation.key)) this.#host.strong(operation, done);
    else if (layout.conflicts === 'siblings' && operation.kind === 'delete' && operation.context == null) {
      const deleteWhatWasRead = (read: Result): void => {
        if (read.kind !== 'read') done(read);
        else if (isAbandoned?.())
          done(failure('TROUPE_DHT_UNAVAILABLE', 'The delete was abandoned before it started.'));
        else this.submit({ ...operation, context: read.context ?? [] }, done, isAbandoned);
      };
      this.submit({ ...operation, kind: 'get' }, deleteWhatWasRead, isAbandoned);
    } else {
      this.#scheduleFlush();
      const startedAt = this.#queuedAt;
      const call: Call = {
        operation,
        done,
        isAbandoned,
        startedAt,
        isUnsent: true,
        isNew: true,
        isRetry: false,
        tried: NONE,
        rejection: undefined,
      };
      this.#queue.push(call);
      return call;
    }
    return undefined;
  }

  /** Gives a call another valid operation on its key. Returns false if it is too late for that. */
  replace(call: Call | undefined, operation: Operation, isAbandoned: () => boolean): boolean {
    if (call?.isUnsent !== true) return false;
    call.operation = operation;
    call.isAbandoned = isAbandoned;
    return true;
  }

  get #replicas(): readonly Replicas[] {
    return (this.#placement ??= placementOf(this.#ring));
  }

  #learn(token: number, ring: Ring | null): void {
    if (token > this.#token) this.#token = token;
    if (ring !== null) this.adopt(ring);
  }

  #avoid(member: NodeId): void {
    this.#avoidedUntil.set(member, this.#host.now() + 10 * this.#retryTicks);
  }

  #isAvoided(member: NodeId): boolean {
    return this.#avoidedUntil.has(member) || this.#direct?.overdue.includes(member) === true;
  }

  #requeue(call: Call): void {
    call.isNew = false;
    this.#scheduleFlush();
    this.#queue.push(call);
  }

  #scheduleFlush(): void {
    if (this.#queue.length > 0) return;
    this.#queuedAt = this.#host.now();
    this.#host.after(0, () => this.#flush());
  }

  #flush(): void {
    const queued = this.#queue;
    this.#queue = [];
    for (const call of queued) call.isUnsent = false;
    for (const [member, until] of this.#avoidedUntil) if (until <= this.#queuedAt) this.#avoidedUntil.delete(member);
    const calls = this.#direct?.take(queued) ?? queued;
    if (calls.length === 0) return;
    const { preferred } = this.#options;
    const first = this.#turn++ % this.#members.length;
    const order = [...this.#members.slice(first), ...this.#members.slice(0, first)];
    if (preferred !== undefined && order.includes(preferred)) order.unshift(preferred);
    const batches = new Map<NodeId, { calls: Call[]; bytes: number }>();
    for (const call of calls) {
      const member = this.#route(call, order);
      let batch = batches.get(member);
      if (batch === undefined) batches.set(member, (batch = { calls: [], bytes: 0 }));
      batch.calls.push(call);
      batch.bytes += bytesOf(call);
      const lengthMax = call.tried.length === 0 ? BATCH_LENGTH_MAX.value : RETRY_BATCH_LENGTH_MAX.value;
      if (batch.calls.length < lengthMax && batch.bytes < BATCH_BYTES_MAX.value) continue;
      batches.delete(member);
      this.#send(member, batch.calls);
    }
    for (const [member, batch] of batches) this.#send(member, batch.calls);
  }

  /** A write of siblings goes to an owner, because every other coordinator adds an entry to the key's version vector. */
  #route({ operation, tried, rejection }: Call, order: readonly NodeId[]): NodeId {
    const { layout } = this.#ring;
    let candidates = order;
    if (operation.kind === 'put' && (layout.conflicts === 'siblings' || rejection?.code === MEMORY_FULL)) {
      const { holders } = this.#replicas[partitionOf(layout, operation.key)] as Replicas;
      candidates = [...holders.filter((id) => order.includes(id)), ...order];
    }
    for (const member of candidates) if (!tried.includes(member) && !this.#isAvoided(member)) return member;
    return candidates.find((member) => !tried.includes(member)) ?? (order[0] as NodeId);
  }

  #send(member: NodeId, calls: readonly Call[]): void {
    const operations = calls.map((call) => call.operation);
    this.#host.send(member, { kind: 'batch', operations, token: this.#token, epoch: this.#ring.epoch }, (reply) => {
      if (typeof reply === 'string' || reply.kind === 'failed') {
        this.#avoid(member);
        for (const call of calls) this.#settle(call, member, batchFailure(member, reply, call.operation));
        return;
      }
      this.#learn(reply.token, reply.ring);
      for (let i = 0; i < calls.length; i++) {
        const call = calls[i] as Call;
        const result = reply.results[i] as Result;
        if (result.kind === 'failed') call.rejection ??= result;
        this.#settle(call, member, result);
      }
    });
  }

  /** An owner may find that the put does not enlarge its key. */
  #needsOwner({ operation }: Call, member: NodeId, { code }: Failure): boolean {
    if (code !== MEMORY_FULL) return false;
    return !(this.#replicas[partitionOf(this.#ring.layout, operation.key)] as Replicas).holders.includes(member);
  }

  #settle(call: Call, member: NodeId, result: Result): void {
    if (result.kind !== 'failed' || !(isTransient(result) || this.#needsOwner(call, member, result)))
      return call.done(result);
    const giveUp = (): void => call.done(call.rejection ?? result);
    const retry = (): void => (call.isAbandoned?.() ? giveUp() : this.#requeue(call));
    call.tried = [...call.tried, member];
    // Behind a partition, an attempt at an unresponsive member would only turn the rejection into an unknown outcome.
    const isCutOff =
      result.code === 'TROUPE_DHT_PARTITIONED' &&
      this.#members.every((id) => call.tried.includes(id) || this.#isAvoided(id));
    if (!isCutOff && call.tried.length < Math.min(ATTEMPTS_MAX, this.#members.length)) return retry();
    const { partitionStrategy, waitTicks = 30_000 } = this.#options;
    if (partitionStrategy !== 'wait' || this.#host.now() - call.startedAt >= waitTicks) return giveUp();
    call.tried = NONE;
    this.#host.after(this.#retryTicks, retry);
  }
}

/** Leaving members reject operations, and joining members may not have started yet. */
function coordinatorsOf({ members, next, lost }: Ring): NodeId[] {
  const target = (next ?? members).map(({ id }) => id);
  const staying = target.filter((id) => findMember(members, id) !== undefined && !lost.includes(id));
  return staying.length > 0 ? staying : target;
}

function isTransient({ code }: Failure): boolean {
  return code === 'TROUPE_DHT_UNAVAILABLE' || code === 'TROUPE_DHT_PARTITIONED';
}

function batchFailure(member: NodeId, outcome: Exclude<BatchOutcome, BatchReply>, { kind }: Operation): Failure {
  if (typeof outcome !== 'string') return outcome;
  if (outcome === 'no-reply' && kind !== 'get') {
    const message = `Member '${member}' did not reply, so the ${kind} may or may not have taken effect. Read the key or repeat the write.`;
    return failure('TROUPE_DHT_OUTCOME_UNKNOWN', message);
  }
  return failure('TROUPE_DHT_UNAVAILABLE', `Member '${member}' is unreachable. Retry later.`);
}
