import { type AskOptions, mustHaveOnly, optionInvalid, type Subscription } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import {
  askMember,
  type ClientHost,
  checkRequestOptions,
  type Lifetime,
  memberStatuses,
  type RequestOptions,
  ServiceHandle,
} from '@troupe/service-kit';
import {
  type Availability,
  checkProfile,
  isLive,
  LoadBalancer,
  type Member,
  type MembershipEvent,
  membershipError,
  type PickOptions,
  type Profile,
  type SwimReply,
  type SwimRequest,
  type SwimSettings,
  type View,
} from '../index.ts';
import { type Call, limitedWait, TIMEOUT_DEFAULT } from './limited-wait.ts';
import {
  type FindMember,
  idOf,
  type MemberOptions,
  type MemberRef,
  notRunningMember,
  type OwnedMemberRef,
  planMember,
  type Subscriber,
  spawnMember,
  unknownMember,
} from './member.ts';
import { type Observers, ViewPoller } from './view-poller.ts';

/** The options of every call that waits. */
export interface WaitOptions extends RequestOptions {
  /** In milliseconds, or Infinity. @default 30000 */
  readonly timeout?: number;
}

/** @internal */
export interface HandleSetup {
  readonly settings: SwimSettings;
  readonly observers: Observers;
  /** The members to stop when the handle closes. */
  readonly owned: readonly OwnedMemberRef[];
  readonly subscriber: Subscriber | undefined;
  readonly find: FindMember;
  /** Whether the members are the processes of a cluster. */
  readonly isClustered: boolean;
}

/**
 * A handle to a cluster, from `start` or `attach`. It keeps a copy of one member's view, so reading is synchronous.
 * A handle cannot be sent in a message or stored in an actor's state. Call `attach(ctx)` in the actor instead.
 *
 * `close` stops the members that the handle started. Members on threads do not announce their departure.
 */
export class Membership extends ServiceHandle<ReadonlyMap<string, View | Error>> {
  private readonly lifetime: Lifetime;
  private readonly setup: HandleSetup;
  private readonly host: ClientHost;
  private readonly poller: ViewPoller;
  private readonly balancer = new LoadBalancer();
  private readonly owned: Set<OwnedMemberRef>;
  private readonly listeners = new Set<(event: MembershipEvent) => void>();
  /** The checks of pending `until` calls. */
  private readonly waiters = new Set<() => void>();

  /** @internal Use `start` or `attach`. */
  constructor(lifetime: Lifetime, setup: HandleSetup) {
    super(lifetime);
    this.lifetime = lifetime;
    this.setup = setup;
    this.host = lifetime.host;
    this.owned = new Set(setup.owned);
    this.poller = new ViewPoller(this.host, setup, (events) => this.onChange(events));
    lifetime.onClose(() => this.detach());
    const stopMembers = async () => void (await Promise.all([...this.owned].map((ref) => ref[Symbol.asyncDispose]())));
    lifetime.own({ [Symbol.asyncDispose]: stopMembers });
  }

  /** The latest view. `view.serving` is also false while no member answers this handle. */
  get view(): View {
    return this.poller.view;
  }

  /** @internal Fetches the view now, and ends frequent polling. For a service whose subscriber receives every change. */
  refresh(): void {
    this.poller.refresh();
  }

  /** @internal Makes the observed member probe within one interval. A member that is down misses the request. */
  probe(): void {
    const ask = async (): Promise<unknown> =>
      (await this.find(this.poller.observer)).ask.request({ kind: 'view', probesSoon: true });
    this.host.detached(ask).catch(() => {});
  }

  /** Whether the handle was closed, or its owner stopped. */
  get closed(): boolean {
    return this.lifetime.isClosed;
  }

  /** Returns the record of a member, or undefined if the view has none. */
  member(id: string): Member | undefined {
    return this.view.members.find((member) => member.id === id);
  }

  /** Returns the member that holds a role. This is not a lock: two members can briefly both consider themselves the holder. */
  holder(role: string): Member | undefined {
    const id = this.view.holders.get(role);
    return id === undefined ? undefined : this.member(id);
  }

  /**
   * Calls the listener for each later change of the view. Changes in quick succession can be merged.
   *
   * @returns a function that removes the listener
   * @example
   * cluster.watch((event) => event.kind === 'member' && console.log(event.member.id, event.member.status));
   */
  watch(listener: (event: MembershipEvent) => void): Subscription {
    if (typeof listener !== 'function') throw optionInvalid('the listener', 'a function', listener);
    this.checkOpen();
    const entry = (event: MembershipEvent): void => listener(event);
    this.listeners.add(entry);
    const remove = (): void => void this.listeners.delete(entry);
    return Object.assign(remove, { [Symbol.dispose]: remove });
  }

  /**
   * Resolves with the first view that satisfies the predicate, which can be the current one.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_TIMEOUT, TROUPE_MEMBERSHIP_CLOSED
   */
  async until(predicate: (view: View) => boolean, options: WaitOptions = {}): Promise<View> {
    if (typeof predicate !== 'function') throw optionInvalid('the predicate', 'a function', predicate);
    checkRequestOptions('until', options);
    return await this.limited('until', options, (call) => this.reached(predicate, call));
  }

  /** Returns the view of each member that has not left, or the error from asking that member. */
  async status(options: RequestOptions = {}): Promise<ReadonlyMap<string, View | Error>> {
    this.checkOpen();
    const ids = this.view.members.filter(({ status }) => status !== 'left').map(({ id }) => id);
    return await memberStatuses(this.host, ids, options, async (id, timeout) => {
      const ref = await this.find(id);
      const reply = await this.host
        .detached(() => ref.ask.request({ kind: 'view' }, { timeout }))
        .catch((error: unknown) => Promise.reject(this.askError(ref, error)));
      return (reply as Extract<SwimReply, { kind: 'view' }>).view;
    });
  }

  /**
   * Starts a new member and resolves when it is active. The member runs until it leaves or this handle closes.
   * After a timeout, it keeps trying to join.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_DUPLICATE_MEMBER, TROUPE_MEMBERSHIP_UNAVAILABLE, TROUPE_MEMBERSHIP_TIMEOUT
   */
  async join(id: string, options: MemberOptions & WaitOptions = {}): Promise<Member> {
    checkRequestOptions('join', options, ['node', 'role', 'metadata']);
    if (this.setup.isClustered)
      throw optionInvalid('the member to join', 'started in its own process, with start()', id);
    const { timeout: _timeout, signal: _signal, ...member } = options;
    return await this.limited('join', options, async (call) => {
      this.checkServing(`add member '${String(id)}'`);
      const nodes = this.view.members.filter((seed) => seed.id !== id && isLive(seed)).map((seed) => seed.id);
      const shared = { ...this.setup.settings, self: id as NodeId, nodes: nodes.length > 0 ? nodes : [id as NodeId] };
      call.mayHaveEffect = true;
      const ref = await spawnMember(this.host, planMember(shared, member), this.setup.subscriber);
      if (this.closed) await ref[Symbol.asyncDispose]();
      else this.owned.add(ref);
      await this.reached(() => this.member(id)?.status === 'active', call);
      return this.member(id) as Member;
    });
  }

  /**
   * Announces a member's departure and stops it. The others mark it `left` rather than `failed`.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER; as `ask` does
   */
  async leave(id: string, options: WaitOptions = {}): Promise<void> {
    checkRequestOptions('leave', options);
    if (this.setup.isClustered && id !== this.host.process)
      throw optionInvalid('the member to leave', `this process, '${this.host.process}'`, id);
    await this.limited('leave', options, async (call) => {
      const ref = await this.find(id);
      await this.request(ref, { kind: 'leave' }, call, askOptions({ timeout: TIMEOUT_DEFAULT, ...options }));
      try {
        // A handle that polls the leaving member must receive its last view before the member stops.
        if (this.view.serving) await this.reached((view) => !view.serving || this.member(id)?.status === 'left', call);
      } finally {
        await this.host.owner.stop(ref);
        this.owned.delete(ref as OwnedMemberRef);
      }
    });
  }

  /**
   * Marks a failed member as `left`, so that the split-brain resolver no longer counts it. Call this only for a member
   * that has really stopped. Removing the members on the other side of a partition lets both sides serve.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER, TROUPE_MEMBERSHIP_NOT_FAILED
   */
  async remove(id: string, options: WaitOptions = {}): Promise<void> {
    checkRequestOptions('remove', options);
    await this.limited('remove', options, async (call) => {
      const ref = await this.find(this.poller.observer);
      const reply = await this.request(ref, { kind: 'remove', id: id as NodeId }, call, askOptions(options));
      if (reply.kind !== 'rejected') return await this.reached(() => this.member(id)?.status !== 'failed', call);
      if (reply.reason !== 'not failed') throw unknownMember(this.name, id);
      const message = `Cannot remove member '${id}': it has not failed. Use leave() for a member that is running.`;
      throw membershipError('TROUPE_MEMBERSHIP_NOT_FAILED', message, { id }, 'invalid');
    });
  }

  /**
   * Replaces a member's role or metadata. The change reaches the other members and this handle by gossip. A member that
   * restarts goes back to the values that it was started with.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER, TROUPE_MEMBERSHIP_UNAVAILABLE, TROUPE_CORE_OPTIONS
   */
  async update(id: string, profile: Partial<Profile>, options: WaitOptions = {}): Promise<void> {
    checkRequestOptions('update', options);
    mustHaveOnly('update', profile, ['role', 'metadata']);
    checkProfile(profile);
    await this.limited('update', options, async (call) =>
      this.request(await this.find(id), { kind: 'update', ...profile }, call, askOptions(options)),
    );
  }

  /**
   * Returns an active member, by round robin or by key. Joining, suspect and failed members are skipped.
   *
   * @throws TROUPE_MEMBERSHIP_UNAVAILABLE
   */
  pick(options: PickOptions = {}): Member {
    mustHaveOnly('pick', options, ['role', 'key']);
    for (const [name, value] of Object.entries(options))
      if (value !== undefined && typeof value !== 'string') throw optionInvalid(name, 'a string', value);
    this.checkServing('pick a member');
    return this.balancer.pick(options);
  }

  /**
   * Picks a member, calls `request` with it, and records the outcome in {@link availability}. It does not retry.
   *
   * @param options There is no `timeout` by default. It and `signal` end the wait, but not the request.
   * @example
   * const page = await cluster.call(({ id }) => workers[id].ask.render(url), { role: 'worker' });
   */
  async call<T>(
    request: (member: Member) => T | PromiseLike<T>,
    options: PickOptions & RequestOptions = {},
  ): Promise<T> {
    if (typeof request !== 'function') throw optionInvalid('the request', 'a function', request);
    checkRequestOptions('call', options, ['role', 'key']);
    const { timeout = Infinity, signal, ...choice } = options;
    return await this.limited('call', { timeout, ...(signal && { signal }) }, async (call) => {
      const member = this.pick(choice);
      call.mayHaveEffect = true;
      let succeeded = false;
      try {
        const result = await request(member);
        succeeded = true;
        return result;
      } finally {
        this.balancer.record(member.id, succeeded, this.host.now());
      }
    });
  }

  /** Returns this handle's statistics by member id. Times are in milliseconds. */
  availability(): ReadonlyMap<string, Availability> {
    return this.balancer.availability(this.host.now());
  }

  private find(id: string): Promise<MemberRef> {
    return this.setup.find(id).catch(() => Promise.reject(this.notRunning(id)));
  }

  private notRunning(id: string): Error {
    return notRunningMember(this.name, id, this.view, this.setup.isClustered);
  }

  /** A member that stops after `find` has returned it causes the same error as a member that had stopped before. */
  private askError(ref: MemberRef, error: unknown): unknown {
    return isTroupeError(error, 'TROUPE_DEAD_REF') ? this.notRunning(idOf(this.name, ref)) : error;
  }

  private detach(): void {
    this.poller.stop();
    this.listeners.clear();
    for (const check of this.waiters) check();
  }

  private onChange(events: readonly MembershipEvent[]): void {
    this.balancer.update(this.view.members, this.host.now());
    for (const event of events) {
      for (const listener of [...this.listeners]) {
        try {
          if (this.listeners.has(listener)) listener(event);
        } catch (error) {
          this.host.log.error({ err: error }, 'a membership listener threw');
        }
      }
    }
    for (const check of this.waiters) check();
  }

  private limited<T>(what: string, options: WaitOptions, work: (call: Call) => Promise<T>): Promise<T> {
    this.checkOpen();
    return limitedWait(this.host, this, what, options, work);
  }

  /** Resolves with the first view that satisfies the predicate. */
  private reached(predicate: (view: View) => boolean, call: Call): Promise<View> {
    const { promise, resolve, reject } = Promise.withResolvers<View>();
    const check = (): void => {
      try {
        this.checkOpen(call);
        if (predicate(this.view)) resolve(this.view);
      } catch (error) {
        reject(error);
      }
    };
    this.waiters.add(check);
    check();
    return Promise.race([promise, call.abandoned]).finally(() => this.waiters.delete(check));
  }

  private async request(ref: MemberRef, request: SwimRequest, call: Call, options: AskOptions): Promise<SwimReply> {
    this.checkOpen();
    if (call.isAbandoned) return await call.abandoned;
    call.mayHaveEffect = true;
    const outcome = await askMember(this.host, ref, request, options);
    if (outcome.kind === 'replied') return outcome.reply;
    if (outcome.kind === 'unknown' && isTroupeError(outcome.error)) outcome.error.kind = 'outcome-unknown';
    throw this.askError(ref, outcome.error);
  }

  private checkOpen(call?: Call): void {
    if (!this.closed) return;
    const message = 'This membership handle is closed. Call attach() for a new one.';
    throw membershipError('TROUPE_MEMBERSHIP_CLOSED', message, {}, call?.mayHaveEffect ? 'outcome-unknown' : 'closed');
  }

  private checkServing(action: string): void {
    this.checkOpen();
    if (this.view.serving) return;
    const message = `Cannot ${action}: member '${this.poller.observer}' is down, joining or fenced. Retry after the 'serving' event.`;
    throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', message);
  }
}

/** The ask must not time out before the call does. */
function askOptions({ timeout }: WaitOptions): AskOptions {
  return timeout === undefined ? {} : { timeout: Math.max(timeout, TIMEOUT_DEFAULT) };
}
