/** Carries the events of a group's members to the watchers of a handle, through a listener actor on the handle's node. */
import { type Context, type Definition, optionInvalid, type Ref, type Subscription } from '@troupe/actors';
import { notify } from '@troupe/actors/internal';
import { isTroupeError } from '@troupe/protocol';
import { type ClientHost, type Lifetime, spawnReachable } from '@troupe/service-kit';

/** Keyed by the listener's ref. A listener restored from a snapshot has a new ref, finds no handle, and stops. */
const byListener = new WeakMap<object, { deliver(event: unknown): void }>();

/** Passes an event to the listener's handle. Call it in the `indication` handler of a listener actor. */
export function forwardEvent(event: unknown, ctx: Pick<Context, 'stop'> & { readonly self: object }): void {
  const events = byListener.get(ctx.self);
  if (events === undefined) void ctx.stop();
  else events.deliver(event);
}

/** The watchers of one handle. */
export class GroupEvents<Event> {
  /** The actor that members send their events to. Undefined if the handle's owner was already stopping. */
  listener: Ref<never> | undefined;
  readonly #host: ClientHost;
  readonly #watchers = new Set<(event: Event) => void>();

  private constructor(host: ClientHost) {
    this.#host = host;
  }

  /**
   * Spawns a listener that stops when the lifetime closes. An owner that is stopping cannot have a new child, but may
   * still attach to write its last state. Its handle then receives no events.
   *
   * @throws (rejects) the errors of `spawn`
   */
  static async open<Event, A extends readonly [argument?: unknown], S, P>(
    lifetime: Lifetime,
    definition: Definition<A, S, P>,
    argument: A[0],
  ): Promise<GroupEvents<Event>> {
    const { host } = lifetime;
    const events = new GroupEvents<Event>(host);
    try {
      const listener = lifetime.own(await spawnReachable(host, definition, argument));
      byListener.set(listener, events);
      events.listener = listener as unknown as Ref<never>;
    } catch (error) {
      if (host.isEnded || !isTroupeError(error, 'TROUPE_STOPPED')) throw error;
    }
    return events;
  }

  /** Asks a member to send its events to the listener. */
  subscribeTo(member: { readonly tell: { subscribe(subscriber: never): unknown } }): void {
    const { listener } = this;
    if (listener !== undefined) this.#host.detached(() => member.tell.subscribe(listener as never));
  }

  /** Adds a watcher, and returns the function that removes it. @throws TROUPE_OPTION_INVALID */
  watch(watcher: (event: Event) => void): Subscription {
    if (typeof watcher !== 'function') throw optionInvalid('the argument of handle.watch', 'a function', watcher);
    this.#watchers.add(watcher);
    const remove = (): void => void this.#watchers.delete(watcher);
    return Object.assign(remove, { [Symbol.dispose]: remove });
  }

  /** Calls the watchers. A watcher that throws does not affect the group or the other watchers. */
  deliver(event: Event): void {
    for (const watcher of this.#watchers) notify(this.#host.log, 'a listener of handle.watch threw', watcher, event);
  }
}
