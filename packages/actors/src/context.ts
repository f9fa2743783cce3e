/**
 * What a handler may do besides changing its state: one for each incarnation of an actor, and the only way in which
 * actor code reads time or draws numbers.
 */

import { cancelTimer, setTimer, type TimerOptions } from './actor-timers.ts';
import type { Cell } from './cell.ts';
import type { Task, TaskInput } from './compute/task.ts';
import type { AnyDefinition, Definition } from './definition.ts';
import type { Logger, Milliseconds } from './host.ts';
import { become, unbecome } from './lifecycle/behaviour.ts';
import { Incarnation } from './lifecycle/incarnation.ts';
import { NORMAL } from './lifecycle/reason.ts';
import type { SpawnArguments } from './lifecycle/spawn-options.ts';
import { stash, unstashAll } from './mailbox/stash.ts';
import { offerKey } from './naming/receptionist.ts';
import { openRouter, type Router, type Routing } from './naming/router.ts';
import type { Topic } from './naming/topics.ts';
import { tellNewest, Watches, type Watching } from './naming/watches.ts';
import type { SubscriptionOptions } from './observers/subscription.ts';
import { mustBeObject, mustHaveOnly, optionInvalid } from './option.ts';
import { type AnyRef, mustBeRef, type OwnedRef, type Ref, type SelfRef } from './ref.ts';
import { kindIndex, revoked } from './send.ts';
import type { SystemSnapshot } from './snapshot/system-snapshot.ts';
import { type SnapshotOptions, takeSnapshot } from './snapshot/take-snapshot.ts';

/** A draw of ctx.random(). */
const RANDOM_STEPS = 2 ** 30;
/** Of one draw: hosts draw words of 32 bits. */
const CHOICES_MAX = 2 ** 32;

export class Context extends Incarnation {
  private timerSerial = 0;
  private watches: Watches | undefined = undefined;

  get self(): SelfRef {
    return this.cell.ref as never;
  }

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return `Context<${this.cell}>`;
  }

  /**
   * Who sent the message being handled, or opened the stream, if it was an actor. To identify, link or monitor; to talk back,
   * send refs in messages.
   */
  get sender(): Ref<unknown> | undefined {
    const sender = this.question?.opener ?? this.cell.kernel.current.senderOf(this.origin, this.question);
    return sender as unknown as Ref<unknown> | undefined;
  }

  /** When the ask being answered falls due, on the clock of `now()`; undefined where it never does. */
  get deadline(): Milliseconds | undefined {
    return this.question?.deadline || undefined;
  }

  /** The name of this node. */
  get node(): string {
    return this.cell.kernel.name;
  }

  get name(): string | undefined {
    return this.cell.ref.name;
  }

  get log(): Logger {
    return this.cell.kernel.observers.logOf(this.cell);
  }

  /** Monotonic milliseconds. */
  now(): Milliseconds {
    return this.cell.kernel.host.clock.now();
  }

  /** In [0, 1), in steps of 2^-30. */
  random(): number {
    return this.cell.kernel.host.choose('random', RANDOM_STEPS) / RANDOM_STEPS;
  }

  /**
   * Whether to do, here, what is allowed but rare: give up early, keep a batch small. Now and then true in the simulator,
   * never elsewhere. `label` is constant text.
   */
  buggify(label: string): boolean {
    return this.cell.kernel.host.buggify?.(label) ?? false;
  }

  /** An integer in [0, n). Choice 0 is the tame one. @throws TROUPE_OPTION_INVALID */
  choose(label: string, n: number): number {
    if (!Number.isInteger(n) || n < 1 || n > CHOICES_MAX)
      throw optionInvalid('the number of choices', `an integer from 1 to ${CHOICES_MAX}`, n);
    return this.cell.kernel.host.choose(label, n);
  }

  /**
   * At least a turn of the event loop, also where the delay is negative. The `stopped` hook may sleep for the time that it has.
   *
   * @throws (rejects) when `signal` aborts, and at once where it has: so also in a `finally` of what was cancelled. Clean up first
   * there; TROUPE_OPTION_INVALID
   */
  sleep(delay: Milliseconds): Promise<void> {
    if (typeof delay !== 'number' || Number.isNaN(delay))
      return this.refuse(optionInvalid('the delay of a sleep', 'a number of milliseconds', delay));
    const { cell } = this;
    const { timers } = cell.kernel;
    return new Promise((resolve, reject) => {
      const awaken = (): void => {
        this.ended(awaken);
        this.sleeps--;
      };
      const timer = timers.after(delay, () => {
        takeBack();
        awaken();
        resolve();
      });
      this.began(awaken);
      this.sleeps++;
      const takeBack = this.whenNoLongerAsleep((reason) => {
        timers.cancel(timer);
        awaken();
        reject(reason);
      });
    });
  }

  /**
   * Runs a task in the compute pool, which all nodes share: the node's loop goes on meanwhile. Ends with `signal`.
   *
   * @throws (rejects) TROUPE_COMPUTE_FULL, TROUPE_COMPUTE_CANCELLED, TROUPE_COMPUTE_LOST, TROUPE_VALUE_REFUSED,
   * TROUPE_MODULE_LOAD; what the task throws
   */
  compute<I, O>(task: Task<I, O>, ...[input]: TaskInput<I>): Promise<O> {
    if (this.revoked) return this.refuse(revoked());
    return this.waitFor(this.cell.kernel.compute.run(task, input, this.signal) as Promise<O>);
  }

  /**
   * Starts a child of this actor.
   *
   * @throws (rejects) TROUPE_INIT_FAILED, TROUPE_NAME_TAKEN, TROUPE_NODE_UNKNOWN, TROUPE_NODE_DOWN, TROUPE_MODULE_LOAD,
   * TROUPE_DEFINITION_MISSING
   */
  spawn<A extends readonly [argument?: unknown], S, P>(
    definition: Definition<A, S, P>,
    ...args: SpawnArguments<A>
  ): Promise<OwnedRef<P>> {
    if (this.revoked) return this.refuse(revoked());
    return this.cell.kernel.spawning.spawn(this.cell, definition as AnyDefinition, args[0], args[1]) as Promise<
      OwnedRef<P>
    >;
  }

  /**
   * Stops this actor after the message being handled, or another. Resolves when it has stopped (for itself: at once), or when
   * this one is told to stop: a child may stop its parent.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID for what is no ref: only a call without arguments means the actor itself
   */
  stop(): Promise<void>;
  stop(ref: AnyRef): Promise<void>;
  async stop(...refs: [ref?: AnyRef]): Promise<void> {
    try {
      const cell = this.live;
      const { kernel } = cell;
      const ref = refs.length === 0 ? cell.ref : mustBeRef(refs[0], kernel);
      if (ref === cell.ref) kernel.lifecycle.stopItself(cell, NORMAL);
      // One of this node says itself that it stops.
      else if (ref.cell !== undefined) await kernel.stop(ref, this);
      else await this.waitFor(kernel.stop(ref, this));
    } catch (error) {
      return this.refuse(error);
    }
  }

  /** In start order. */
  children(): Ref<unknown>[] {
    return (this.cell.more?.children?.toArray() ?? []).map((child) => child.ref as unknown as Ref<unknown>);
  }

  /**
   * Ends together: the failure of one fails the other, and an order to stop stops both; not so where one stops itself. One that has
   * an `exit` signal handler is told instead, also where the other failed and is started again, of which no monitor hears. Then link anew.
   */
  link(ref: AnyRef): void {
    const cell = this.live;
    cell.kernel.links.link(cell, mustBeRef(ref, cell.kernel));
  }

  /** An `exit` that has come already, while a handler was under way, is still heard. */
  unlink(ref: AnyRef): void {
    const cell = this.live;
    cell.kernel.links.unlink(cell, mustBeRef(ref, cell.kernel));
  }

  /** This actor's `down` signal handler is called once, when the other has stopped; at once where it has already. */
  monitor(ref: AnyRef): void {
    const cell = this.live;
    cell.kernel.monitors.monitor(cell, mustBeRef(ref, cell.kernel));
  }

  /** A `down` that has come already, while a handler was under way, is still heard. */
  demonitor(ref: AnyRef): void {
    const cell = this.live;
    cell.kernel.monitors.demonitor(cell, mustBeRef(ref, cell.kernel));
  }

  /** Tells this actor `kind` after a delay. @returns the timer's name */
  after(delay: Milliseconds, kind: string, payload?: unknown, options?: TimerOptions): string {
    return this.setTimer(delay, undefined, kind, payload, options);
  }

  /**
   * Tells this actor `kind` every `period`, without drift; periods that were missed are skipped, and a beat that finds the
   * mailbox full is a dead letter. @returns the timer's name
   */
  every(period: Milliseconds, kind: string, payload?: unknown, options?: TimerOptions): string {
    return this.setTimer(period, period, kind, payload, options);
  }

  /** @returns whether there was such a timer */
  cancelTimer(name: string): boolean {
    return cancelTimer(this.live, name);
  }

  /**
   * Puts the message being handled aside; it counts as not handled, and an ask stays open. Not in an `async *` handler, whose
   * stream is open before it begins: one that returns an async iterable can put that off.
   */
  stash(): void {
    stash(this.live);
  }

  /** Puts the stashed messages back in front of the mailbox, oldest first. */
  unstashAll(): void {
    unstashAll(this.live);
  }

  /** From the next message on, the handlers of this behaviour stand in for those of the same name in `on`. */
  become(behaviour: string): void {
    become(this.live, behaviour);
  }

  /** Back to the behaviour before the last `become`. */
  unbecome(): void {
    unbecome(this.live);
  }

  /** The behaviour that is in force; undefined for `on` itself. */
  get behaviour(): string | undefined {
    return this.cell.more?.behaviour?.at(-1);
  }

  /** An actor of this system by the name that it was spawned with. Give its type: `whereis<RefOf<typeof Counter>>('counter')`. */
  whereis<R = Ref<unknown>>(name: string): Promise<R | undefined> {
    return this.waitFor(this.cell.kernel.names.find(name) as Promise<R | undefined>);
  }

  /** Others find this actor by its definition (the default), or by a key, until it stops: on a worker, after a moment. */
  offer(what: { readonly key: string } | string = this.cell.type): void {
    this.live.kernel.receptionist.offer(this.cell, offerKey(what));
  }

  /** The actors that offer a definition, or a key. */
  find<P>(what: Definition<never, never, P> | string): Promise<readonly Ref<P>[]> {
    return this.waitFor(this.cell.kernel.receptionist.find(offerKey(what)) as unknown as Promise<readonly Ref<P>[]>);
  }

  /**
   * This actor is told `kind` with the list of those that offer it, now and soon after a change: until this incarnation ends,
   * the signal aborts, or `unwatch` is called.
   */
  watch(what: Definition<never, never, unknown> | string, kind: string, options?: SubscriptionOptions): void {
    const { kernel } = this.live;
    const index = kindIndex(this.cell.ref, 'tell', kind);
    const key = offerKey(what);
    const begin = (): (() => void) => tellNewest(this.cell, index, (tell) => kernel.receptionist.watch(key, tell));
    const watches = (this.watches ??= new Watches());
    const whole = this.until(() => watches.begin({ key, kind: index }, begin, () => whole()), options);
  }

  /** Ends all watches of this incarnation for a definition, or a key. */
  unwatch(what: Definition<never, never, unknown> | string): void {
    this.watches?.end(offerKey(what));
  }

  /** @internal What it watches, for snapshots. */
  get watching(): readonly Watching[] {
    return this.watches?.all ?? [];
  }

  /** One address for several actors: the refs given, or those that offer a definition or a key, until this incarnation ends. */
  router<P>(routees: readonly Ref<P>[] | Definition<never, never, P> | string, routing: Routing): Router<P> {
    const router = openRouter(this.live.kernel, routees, routing);
    const { close } = router;
    const ready = router.ready.bind(router);
    return Object.assign(router, {
      close: this.until(() => close),
      ready: (count?: number) => this.waitWhileWanted(ready(count)),
    });
  }

  /**
   * A snapshot of the whole system, begun on this actor's node. In it this actor is one that is suspended, also where no handler
   * awaits it.
   *
   * @throws (rejects) TROUPE_SNAPSHOT_ABORTED, also with `signal`; TROUPE_OPTION_INVALID
   */
  snapshot(options: Omit<SnapshotOptions, 'whenIdle'> = {}): Promise<SystemSnapshot> {
    if (this.revoked) return this.refuse(revoked());
    return this.waitFor(takeSnapshot(this.cell.kernel, options, this.signal));
  }

  /** Tells all subscribers of the topic, on all nodes. One on another node whose mailbox is full misses it: a dead letter. */
  publish<T>(topic: Topic<T>, payload: T): void {
    this.live.kernel.topics.publish(topic, payload);
  }

  /** This actor is told `kind` with what is published on the topic, until it stops. */
  subscribe<T>(topic: Topic<T>, kind: string): void {
    this.cell.kernel.topics.subscribe(topic, this.live, kindIndex(this.cell.ref, 'tell', kind));
  }

  unsubscribe<T>(topic: Topic<T>): void {
    this.cell.kernel.topics.unsubscribe(topic, this.live);
  }

  private setTimer(
    delay: Milliseconds,
    period: Milliseconds | undefined,
    kind: string,
    payload: unknown,
    options: TimerOptions | undefined,
  ): string {
    if (options !== undefined) {
      mustBeObject('what follows the payload of a timer', options);
      mustHaveOnly('a timer', options, ['name']);
      if (options.name !== undefined && typeof options.name !== 'string')
        throw optionInvalid('the name of a timer', 'a string', options.name);
    }
    const cell = this.live;
    const name = options?.name ?? this.newTimerName(cell);
    setTimer(cell, { name, delay, period, kind, payload });
    return name;
  }

  /** One that no timer has: of those of a restored actor, this incarnation has set none. */
  private newTimerName({ more }: Cell): string {
    for (;;) {
      const name = `timer-${this.timerSerial++}`;
      if (more?.timers?.has(name) !== true) return name;
    }
  }
}
