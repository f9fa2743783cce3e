import { optionInvalid } from '@troupe/actors';
import { isTooDeep, mustBeFunction, REQUEST_DEPTH_MAX, type Series } from '@troupe/actors/host';
import type { CoreShape, NodeId, ReplyTo } from '@troupe/protocol';
import { type BackupSource, DurableHandle } from '../backup/durable-handle.ts';
import { serviceError } from '../errors.ts';
import { mustBeName } from '../groups/placement.ts';
import type { Lifetime } from '../lifetime.ts';
import { limitedCall, memberStatuses } from '../limited-call.ts';
import { seriesOf } from '../monitoring/service-monitor.ts';
import { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from '../request-options.ts';
import { Call, type CallPlan } from './call.ts';
import { type Cancellation, runCancellable } from './cancellation.ts';
import type { MemberStatus, Members } from './members.ts';
import { serviceBackup } from './service-backup.ts';
import { type IndicationListener, type Subscription, subscribe } from './subscription.ts';
import { decodeValue, valueEncoder } from './values.ts';

const encodeValue = valueEncoder();

/** The options of `handle.request`. */
export interface CoreRequestOptions extends RequestOptions {
  /**
   * The member that receives the request. The call waits while that member is down.
   *
   * @default any reachable member, preferably one in this process
   */
  readonly member?: string;
}

/** Tells a handle which requests it may send again after a member may have received them. */
export interface RepeatSettings<Request> {
  /** Returns true for a request that changes nothing that a caller can observe. Its outcome is never unknown. */
  readonly isReadOnly?: (request: Request) => boolean;
  /** Returns true for a request that takes effect only once, however often and however late it arrives at any member. */
  readonly isIdempotent?: (request: Request) => boolean;
}

interface HandleSettings<Request> extends RepeatSettings<Request> {
  readonly service: string;
  readonly version: string;
  /** @internal */
  readonly cancellation?: Cancellation | undefined;
}

/** A handle to a service from `defineService`, returned by its `start` and `attach`. */
export class CoreHandle<S extends CoreShape, Details = undefined> extends DurableHandle<
  Map<string, MemberStatus<Details> | Error>
> {
  readonly #lifetime: Lifetime;
  readonly #members: Members;
  readonly #latency: Series;
  readonly #settings: HandleSettings<S['Request']>;

  /** @internal Use `start` or `attach`. */
  constructor(lifetime: Lifetime, members: Members, settings: HandleSettings<S['Request']>, kind: string) {
    super(lifetime);
    this.#latency = seriesOf(lifetime, kind, 'troupe.commit.duration');
    this.#lifetime = lifetime;
    this.#members = members;
    this.#settings = settings;
  }

  /**
   * Passes a request to the core of one member, and resolves with its reply. The request must be data that can be
   * stored, so it cannot contain refs.
   *
   * @throws (rejects) TROUPE_SERVICE_OUTCOME_UNKNOWN if the request may have taken effect. After any other
   * TROUPE_SERVICE_… error, TROUPE_STATE_DIFFERS, TROUPE_OPTION_INVALID or TROUPE_VALUE_REFUSED, it had no effect. The
   * exception is TROUPE_SERVICE_MEMBER_LEFT, where the layers above a crash-stop layer have handled it at that member.
   * @example
   * ```ts
   * await handle.request({ kind: 'write', value: 'blue' }, { timeout: 1_000 });
   * ```
   */
  async request<const Given extends S['Request']>(
    request: Given,
    options: CoreRequestOptions = {},
  ): Promise<ReplyTo<S['Request'], S['Reply'], Given>> {
    checkRequestOptions('handle.request', options, ['member']);
    const { member, timeout = TIMEOUT_DEFAULT, signal } = options;
    if (member !== undefined) mustBeName('member', member);
    // A value that no member can store is rejected here. The copy stays the same for every attempt.
    const copy = decodeValue(encodeValue(request));
    if (isTooDeep([copy])) throw optionInvalid('the request', `less than ${REQUEST_DEPTH_MAX} levels deep`, request);
    const isReadOnly = this.#settings.isReadOnly?.(request) === true;
    const isRepeatable = isReadOnly || this.#settings.isIdempotent?.(request) === true;
    const plan = { request: copy, member: member as NodeId | undefined, timeout, signal, isReadOnly, isRepeatable };
    const { host } = this.#lifetime;
    const begin = host.now();
    const reply = await this.#run(plan);
    if (!isReadOnly) this.#latency.observe(host.now() - begin);
    return reply as never;
  }

  /**
   * Returns the status of each member, or the error that kept it from answering.
   *
   * @throws (rejects) TROUPE_SERVICE_CLOSED, TROUPE_SERVICE_CANCELLED, TROUPE_SERVICE_TIMEOUT, TROUPE_OPTION_INVALID
   */
  async status(options: RequestOptions = {}): Promise<Map<string, MemberStatus<Details> | Error>> {
    this.#mustBeOpen();
    const members = this.#members;
    const ask = (id: NodeId, timeout: number) => members.statusOf(id, timeout);
    const statuses = await memberStatuses(this.#lifetime.host, members.refs.keys(), options, ask);
    const ids = members.listed ?? [...statuses.keys()];
    return new Map(ids.map((id) => [id, (statuses.get(id) as MemberStatus<Details>) ?? members.unreachable(id)]));
  }

  /**
   * Calls `listener` with the indications of every member, in each member's order. Indications that a member emits
   * while it is unreachable, or just after its node restarts, are missed.
   *
   * @throws (rejects) as `status` does
   * @example
   * ```ts
   * await using subscription = await handle.subscribe((indication: unknown) => console.log(indication));
   * ```
   */
  async subscribe(listener: IndicationListener<S['Indication']>, options: RequestOptions = {}): Promise<Subscription> {
    this.#mustBeOpen();
    mustBeFunction('the listener', listener);
    let subscribing: Promise<Subscription> | undefined;
    const begin = () => (subscribing = subscribe(this.#lifetime, this.#members, listener));
    try {
      return await limitedCall(this.#lifetime.host, 'handle.subscribe', options, begin);
    } catch (error) {
      subscribing?.then((late) => late.close()).catch(() => {});
      throw error;
    }
  }

  /** @internal */
  protected backupSource(): BackupSource {
    return serviceBackup(this.#members, this.#settings);
  }

  #run(plan: CallPlan): Promise<unknown> {
    const run = (given: CallPlan): Promise<unknown> => new Call(this.#lifetime, this.#members, given).run();
    const { cancellation } = this.#settings;
    if (cancellation === undefined || plan.signal === undefined) return run(plan);
    return runCancellable(this.#lifetime.host, this.#members, plan, cancellation, run);
  }

  #mustBeOpen(): void {
    const { name, isClosed } = this.#lifetime;
    if (isClosed) throw serviceError('TROUPE_SERVICE_CLOSED', `The handle to '${name}' is closed.`, { name });
  }
}
