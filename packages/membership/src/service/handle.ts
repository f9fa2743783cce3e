import { mustHaveOnly, optionInvalid, type Subscription } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type Cancel, type ClientHost, type ClientOwner, clientHost } from '@troupe/service-kit';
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
import {
  findMember,
  type MemberOptions,
  type OwnedMemberRef,
  planMember,
  type Subscriber,
  spawnMember,
  unknownMember,
} from './member.ts';
import { type Observers, ViewPoller } from './view-poller.ts';

/** How long a call waits for the view to change. */
export interface WaitOptions {
  /** In milliseconds, or Infinity. @default 30000 */
  readonly timeout?: number;
}

/** @internal */
export interface HandleSetup {
  readonly owner: ClientOwner;
  readonly settings: SwimSettings;
  readonly observers: Observers;
  /** The members to stop when the handle closes. */
  readonly owned: readonly OwnedMemberRef[];
  readonly subscriber: Subscriber | undefined;
}

/**
 * A handle to a cluster, from `start` or `attach`. It keeps a copy of one member's view, so reading is synchronous.
 * A handle cannot be sent in a message or stored in an actor's state. Call `attach(ctx)` in the actor instead.
 */
export class Membership implements AsyncDisposable {
  private readonly setup: HandleSetup;
  private readonly host: ClientHost;
  private readonly poller: ViewPoller;
  private readonly balancer = new LoadBalancer();
  private readonly owned: Set<OwnedMemberRef>;
  private readonly listeners = new Set<(event: MembershipEvent) => void>();
  /** The checks of pending `until` calls. */
  private readonly waiters = new Set<() => void>();
  private readonly removeEndListener: Cancel;
  private isClosed = false;

  /** @internal Use `start` or `attach`. */
  constructor(setup: HandleSetup) {
    this.setup = setup;
    this.host = clientHost(setup.owner);
    this.owned = new Set(setup.owned);
    this.poller = new ViewPoller(this.host, setup.settings, setup.observers, (events) => this.onChange(events));
    this.removeEndListener = this.host.onEnd(() => this.detach());
  }

  /** The latest view. `view.serving` is also false while no member answers this handle. */
  get view(): View {
    return this.poller.view;
  }

  /** Whether the handle was closed, or its owner stopped. */
  get closed(): boolean {
    return this.isClosed;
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
    mustHaveOnly('until', options, ['timeout']);
    const timeout = timeoutOf(options);
    const { promise, resolve, reject } = Promise.withResolvers<View>();
    const check = (): void => {
      try {
        this.checkOpen();
        if (predicate(this.view)) resolve(this.view);
      } catch (error) {
        reject(error);
      }
    };
    const cancel = timeout < Number.POSITIVE_INFINITY && this.host.after(timeout, () => reject(this.timedOut(timeout)));
    this.waiters.add(check);
    check();
    return await promise.finally(() => {
      this.waiters.delete(check);
      if (cancel) cancel();
    });
  }

  /**
   * Starts a new member and resolves when it is active. The member runs until it leaves or this handle closes.
   * After a timeout, it keeps trying to join.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_DUPLICATE_MEMBER, TROUPE_MEMBERSHIP_UNAVAILABLE, TROUPE_MEMBERSHIP_TIMEOUT
   */
  async join(id: string, options: MemberOptions & WaitOptions = {}): Promise<Member> {
    mustHaveOnly('join', options, ['node', 'role', 'metadata', 'timeout']);
    const timeout = timeoutOf(options);
    const { timeout: _, ...member } = options;
    this.checkServing(`add member '${String(id)}'`);
    const nodes = this.view.members.filter((seed) => seed.id !== id && isLive(seed)).map((seed) => seed.id);
    const shared = { ...this.setup.settings, self: id as NodeId, nodes: nodes.length > 0 ? nodes : [id as NodeId] };
    const ref = await spawnMember(this.host, planMember(shared, member), this.setup.subscriber);
    if (this.isClosed) await ref[Symbol.asyncDispose]();
    else this.owned.add(ref);
    await this.until(() => this.member(id)?.status === 'active', { timeout });
    return this.member(id) as Member;
  }

  /**
   * Announces a member's departure and stops it. The others mark it `left` rather than `failed`.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER; as `ask` does
   */
  async leave(id: string): Promise<void> {
    this.checkOpen();
    const ref = await findMember(this.host, this.setup.settings.cluster, id);
    await this.host.detached(() => ref.ask.request({ kind: 'leave' }, { timeout: TIMEOUT_DEFAULT }));
    try {
      // A handle that polls the leaving member must receive its last view before the member stops.
      if (this.view.serving) await this.until((view) => !view.serving || this.member(id)?.status === 'left');
    } finally {
      await clientHost(this.setup.owner).owner.stop(ref);
      this.owned.delete(ref as OwnedMemberRef);
    }
  }

  /**
   * Marks a failed member as `left`, so that the split-brain resolver no longer counts it. Call this only for a member
   * that has really stopped. Removing the members on the other side of a partition lets both sides serve.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER, TROUPE_MEMBERSHIP_NOT_FAILED
   */
  async remove(id: string): Promise<void> {
    const reply = await this.request(this.poller.observer, { kind: 'remove', id: id as NodeId });
    if (reply.kind !== 'rejected') await this.until(() => this.member(id)?.status !== 'failed');
    else if (reply.reason !== 'not failed') throw unknownMember(this.setup.settings.cluster, id);
    else {
      const message = `Cannot remove member '${id}': it has not failed. Use leave() for a member that is running.`;
      throw membershipError('TROUPE_MEMBERSHIP_NOT_FAILED', message, { id });
    }
  }

  /**
   * Replaces a member's role or metadata. The change reaches the other members and this handle by gossip. A member that
   * restarts goes back to the values that it was started with.
   *
   * @throws (rejects) TROUPE_MEMBERSHIP_UNKNOWN_MEMBER, TROUPE_CORE_OPTIONS
   */
  async update(id: string, profile: Partial<Profile>): Promise<void> {
    mustHaveOnly('update', profile, ['role', 'metadata']);
    checkProfile(profile);
    await this.request(id, { kind: 'update', ...profile });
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
   * @example
   * const page = await cluster.call(({ id }) => workers[id].ask.render(url), { role: 'worker' });
   */
  async call<T>(request: (member: Member) => T | PromiseLike<T>, options?: PickOptions): Promise<T> {
    if (typeof request !== 'function') throw optionInvalid('the request', 'a function', request);
    const member = this.pick(options);
    let succeeded = false;
    try {
      const result = await request(member);
      succeeded = true;
      return result;
    } finally {
      this.balancer.record(member.id, succeeded, this.host.now());
    }
  }

  /** Returns this handle's statistics by member id. Times are in milliseconds. */
  availability(): ReadonlyMap<string, Availability> {
    return this.balancer.availability(this.host.now());
  }

  /** Stops watching, and stops the members that this handle started. They do not announce their departure. */
  async close(): Promise<void> {
    this.removeEndListener();
    this.detach();
    await Promise.all([...this.owned].map((ref) => ref[Symbol.asyncDispose]()));
    this.owned.clear();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private detach(): void {
    this.isClosed = true;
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

  private async request(id: string, request: SwimRequest): Promise<SwimReply> {
    this.checkOpen();
    const ref = await findMember(this.host, this.setup.settings.cluster, id);
    return await ref.ask.request(request);
  }

  private checkOpen(): void {
    if (!this.isClosed) return;
    throw membershipError('TROUPE_MEMBERSHIP_CLOSED', 'This membership handle is closed. Call attach() for a new one.');
  }

  private checkServing(action: string): void {
    this.checkOpen();
    if (this.view.serving) return;
    const message = `Cannot ${action}: member '${this.poller.observer}' is down, joining or fenced. Retry after the 'serving' event.`;
    throw membershipError('TROUPE_MEMBERSHIP_UNAVAILABLE', message);
  }

  private timedOut(timeout: number): Error {
    const members = Object.fromEntries(this.view.members.map(({ id, status }) => [id, status]));
    const inactive = Object.entries(members).filter(([, status]) => status !== 'active');
    const listed = inactive.slice(0, 10).map(([id, status]) => `${id} (${status})`);
    const message = `The view of cluster '${this.setup.settings.cluster}' did not reach the expected state within ${timeout} ms. Members that are not active: ${listed.join(', ') || 'none'}.`;
    return membershipError('TROUPE_MEMBERSHIP_TIMEOUT', message, { members, timeout });
  }
}

const TIMEOUT_DEFAULT = 30_000;

/** @internal @throws TROUPE_OPTION_INVALID */
export function timeoutOf({ timeout = TIMEOUT_DEFAULT }: WaitOptions): number {
  if (typeof timeout !== 'number' || !(timeout > 0)) throw optionInvalid('timeout', 'a positive number', timeout);
  return timeout;
}
