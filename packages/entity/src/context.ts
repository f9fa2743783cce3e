/** The `ctx` argument of an entity's handlers. */

import { type Context, type EntitySource, mustHaveOnly, optionInvalid, type Topic } from '@troupe/actors';
import { type ActorLogger, actorLogger, Topics } from '@troupe/actors/host';
import type { EntityOwner } from '@troupe/service-kit';
import type { Activation } from './activation.ts';
import { entityError, nameOf } from './errors.ts';
import type { OutputGate } from './output-gate.ts';
import { encodeValue, type Reminder } from './record.ts';

/** Options of `ctx.remind`. */
export interface ReminderOptions {
  /** The payload of the message. */
  readonly payload?: unknown;
  /** Repeats the reminder with this period, in milliseconds. Periods that were missed fire once in total. */
  readonly every?: number;
  /** The reminder's name. Setting a reminder replaces one with the same name. @default the kind */
  readonly name?: string;
}

/** Gives an entity's handler access to its key, reminders, other entities and time. Pass it to `attach` to use a service. */
export interface EntityContext<S = unknown> extends EntityOwner {
  /** The entity's key. */
  readonly key: string;
  /** The name of the node that the entity is on. */
  readonly node: string;
  /** The system's logger, with the entity's type and key added to every record. */
  readonly log: ActorLogger;
  /** Returns the time in milliseconds since the Unix epoch. It is virtual in tests and simulations. */
  now(): number;
  /** Returns a random number in [0, 1). It comes from the seed in tests and simulations. */
  random(): number;
  /** Resolves after `delay` milliseconds. The entity handles only read-only calls in the meantime. */
  sleep(delay: number): Promise<void>;
  /** Returns the ref of another entity. */
  entity<R>(definition: EntitySource<R>, key: string): R;
  /** Publishes a payload on a topic once this handler's changes are saved. */
  publish<T>(topic: Topic<T>, payload: T): void;
  /**
   * Sends this entity a `kind` message after `delay` milliseconds, even if it is passivated or the system restarts. The
   * reminder is saved with the state. If its handler throws, it is retried with backoff.
   *
   * @throws TROUPE_OPTION_INVALID, TROUPE_ENTITY_READ_ONLY
   */
  remind(kind: string, delay: number, options?: ReminderOptions): void;
  /** Cancels a reminder. @returns whether it existed @throws TROUPE_ENTITY_READ_ONLY */
  cancelReminder(name: string): boolean;
  /**
   * Deletes the entity's state, reminders and request ids when the handler returns. Its next message starts from `init`.
   *
   * @throws TROUPE_ENTITY_READ_ONLY
   */
  erase(): void;
  /**
   * In a streaming handler: yields a copy of the saved state, now and after each change, until the reader leaves. A slow
   * reader skips to the latest state.
   */
  changes(): AsyncIterable<S>;
}

const REMINDERS_MAX = 1_000;
const NAME_MAX = 128;
/** About 300 years, in milliseconds. */
const DELAY_MAX = 1e13;
const RANDOM_STEPS = 2 ** 30;

/** The context of one call. It collects the changes that the handler requests. */
export class CallContext implements EntityContext {
  readonly #activation: Activation;
  readonly #gate: OutputGate | undefined;
  readonly #changes: (() => AsyncIterable<unknown>) | undefined;
  /** Undefined if the handler may not change the entity. */
  reminders: readonly Reminder[] | undefined;
  isErased = false;

  constructor(
    activation: Activation,
    parts: {
      readonly gate?: OutputGate;
      readonly reminders?: readonly Reminder[] | undefined;
      changes?(): AsyncIterable<unknown>;
    },
  ) {
    this.#activation = activation;
    this.#gate = parts.gate;
    this.#changes = parts.changes;
    this.reminders = parts.reminders;
  }

  get key(): string {
    return this.#activation.key;
  }

  get hostContext(): Context {
    return this.#activation.surroundings.context as Context;
  }

  get node(): string {
    return this.#activation.kernel.name;
  }

  get log(): ActorLogger {
    const { kernel, type, key } = this.#activation;
    return actorLogger(kernel.host.log, { entity: type.name, key });
  }

  now(): number {
    return Math.floor(this.#activation.kernel.host.clock.wall());
  }

  random(): number {
    return this.#activation.kernel.host.choose('random', RANDOM_STEPS) / RANDOM_STEPS;
  }

  sleep(delay: number): Promise<void> {
    return new Promise((resolve) => void this.#activation.kernel.timers.after(delay, resolve));
  }

  entity<R>(definition: EntitySource<R>, key: string): R {
    return definition.refOn(this.#activation.kernel as never, key);
  }

  publish<T>(topic: Topic<T>, payload: T): void {
    const { kernel } = this.#activation;
    const copy = kernel.copy(payload, 'payload');
    const send = (): void => kernel.use(Topics).publish(topic, copy);
    if (this.#gate?.isHolding) this.#gate.defer(send);
    else send();
  }

  remind(kind: string, delay: number, options: ReminderOptions = {}): void {
    const reminders = this.#writable('set a reminder');
    const { type } = this.#activation;
    mustHaveOnly('a reminder', options, ['payload', 'every', 'name']);
    const { payload, every, name = kind } = options;
    if (!type.durable) throw optionInvalid('an entity with a reminder', 'a durable one', type.name);
    if (type.handlers.get(kind)?.mode !== 'write')
      throw optionInvalid('the kind of a reminder', 'a handler that is not read-only', kind);
    if (typeof delay !== 'number' || !(delay <= DELAY_MAX))
      throw optionInvalid('the delay of a reminder', `at most ${DELAY_MAX} ms`, delay);
    if (every !== undefined && (typeof every !== 'number' || !(every >= 1 && every <= DELAY_MAX)))
      throw optionInvalid('the period of a reminder', `1 to ${DELAY_MAX} ms`, every);
    if (typeof name !== 'string' || name.length > NAME_MAX || /\p{Cs}/u.test(name))
      throw optionInvalid('the name of a reminder', `a well-formed string of at most ${NAME_MAX} characters`, name);
    const others = reminders.filter(([other]) => other !== name);
    if (others.length >= REMINDERS_MAX)
      throw optionInvalid('the number of reminders', `at most ${REMINDERS_MAX}`, others.length + 1);
    const dueAt = this.now() + Math.ceil(Math.max(0, delay));
    this.reminders = [...others, [name, kind, dueAt, Math.ceil(every ?? 0), 0, encodeValue('payload', payload)]];
  }

  cancelReminder(name: string): boolean {
    const reminders = this.#writable('cancel a reminder');
    const others = reminders.filter(([other]) => other !== name);
    if (others.length < reminders.length) this.reminders = others;
    return others.length < reminders.length;
  }

  erase(): void {
    this.#writable('erase the entity');
    this.isErased = true;
  }

  changes(): AsyncIterable<unknown> {
    if (this.#changes === undefined)
      throw optionInvalid('the caller of ctx.changes', 'an async generator handler', 'another handler');
    return this.#changes();
  }

  #writable(action: string): readonly Reminder[] {
    if (this.reminders !== undefined && this.#gate?.isHolding) return this.reminders;
    const { type, key } = this.#activation;
    throw entityError(
      'TROUPE_ENTITY_READ_ONLY',
      `Cannot ${action} of ${nameOf(type.name, key)} from a read-only handler, a stream or a handler that has returned.`,
    );
  }
}
