/** The driver, which connects a core to a host such as an actor, the simulator or a test. */
import { assert, assertSynchronous } from './assert.ts';
import type { NodeId, Ticks } from './brand.ts';
import type { Core } from './core.ts';
import {
  createGate,
  type DurabilityGate,
  type Label,
  passGate,
  persistEnded,
  persistStarted,
} from './durability-gate.ts';
import type { Effect } from './effects.ts';
import { TroupeError } from './error.ts';
import type { Event, RequestId } from './event.ts';
import { labelOf } from './name.ts';
import { problemIn } from './problem.ts';
import { type Choose, EffectRecorder } from './recorder.ts';
import type { CoreShape } from './shape.ts';

/** The maximum number of distinct reasons that a driver counts for ignored input. Further reasons count as `other`. */
export const IGNORE_REASONS_MAX = 256;

/** The I/O operations that a host provides to a `CoreDriver`. They must not call back into the driver synchronously. */
export interface DriverHost<S extends CoreShape> {
  /** Supplies the results of `out.choose`. */
  readonly choose: Choose;
  /** Supplies the results of `out.buggify`. Only a simulator implements it. */
  buggify?(label: string): boolean;
  /** @internal Receives the arguments of `reportProblem`. */
  problem?(topic: string, detail: string): void;
  /** Sends a message to the core on node `to`. */
  send(to: NodeId, message: S['Message']): void;
  /** Starts a timer. The host calls `driver.timeout(now, ticket)` once, at least `delay` ticks from now. */
  setTimer(ticket: number, delay: Ticks): void;
  /** Cancels a timer. This may do nothing, because the driver ignores the ticket of a cancelled or replaced timer. */
  cancelTimer(ticket: number): void;
  /**
   * Replaces `cancelTimer(old)` followed by `setTimer(ticket, delay)`, if the host can do both more cheaply at once.
   */
  resetTimer?(old: number, ticket: number, delay: Ticks): void;
  /**
   * Appends a record to storage. The host then calls `driver.persisted` or `driver.persistFailed`, in sequence order.
   */
  persist(sequence: number, record: S['Record']): void;
  /** Applies commands in order. For each command with a token, the host then calls `driver.applied`, also in order. */
  apply(command: S['Command'], token: S['Token'] | undefined): void;
  /** Delivers the reply to a request. */
  reply(id: RequestId, reply: S['Reply']): void;
  /** Delivers an indication to the application. */
  indicate(indication: S['Indication']): void;
  /** Handles a request from the core's bottom layer. If there is a token, the host answers with `driver.replied`. */
  request(request: S['LowerRequest'], token: S['Token'] | undefined): void;
}

const PERSIST_FAILED = 'a send whose persist failed';

/** @internal */
type Send<S extends CoreShape> = Extract<Effect<S>, { kind: 'send' }>;

/**
 * The complete state of an incarnation and its driver, as plain data. The explorer clones it to try several
 * continuations. Two values that differ only in `now`, tickets and sequence numbers behave identically.
 */
export interface DriverSituation<S extends CoreShape> {
  /** The core's state. */
  readonly state: S['State'];
  /** The active timers, keyed by the label of their name. */
  readonly timers: Map<Label, { readonly ticket: number; readonly timer: S['Timer'] }>;
  /** The sends that are waiting for a persist. */
  readonly gate: DurabilityGate<Send<S>>;
  /** The persists in flight, oldest first. */
  readonly persists: { readonly sequence: number; readonly token: S['Token']; readonly label: Label }[];
  /** The latest time that the host has reported. */
  now: Ticks;
  /** The ticket for the next timer. */
  nextTicket: number;
  /** The sequence number for the next persist. */
  nextSequence: number;
}

/**
 * Runs one incarnation of a core on one node.
 *
 * The host passes events to the driver's methods. After each step returns, the driver executes its effects in order
 * through the `DriverHost`. It holds back a send until the persist that it depends on is durable, maps each timer name
 * to one ticket, and counts ignored input. It never reads the core's state.
 *
 * If a step throws, its effects are discarded and every later event throws `TROUPE_CORE_FAILED`.
 */
export class CoreDriver<S extends CoreShape> {
  /** The number of ignored inputs, by reason. */
  readonly ignored: ReadonlyMap<string, number>;
  readonly #core: Core<S>;
  readonly #host: DriverHost<S>;
  readonly #situation: DriverSituation<S>;
  readonly #out: EffectRecorder<S>;
  readonly #labels = new Map<number, Label>();
  readonly #ignored = new Map<string, number>();
  #phase: 'idle' | 'stepping' | 'executing' = 'idle';
  #failure: unknown;

  /**
   * Creates a driver and calls `core.init`. Call `start` next.
   *
   * @param durable The fold of the records that survived, or `undefined` if there are none.
   * @param at The saved driver state to continue from. Use `CoreDriver.resume` instead of passing it here.
   */
  constructor(
    core: Core<S>,
    options: S['Options'],
    host: DriverHost<S>,
    durable?: S['Durable'],
    at?: DriverSituation<S>,
  ) {
    this.#core = core;
    this.#host = host;
    this.ignored = this.#ignored;
    this.#out = new EffectRecorder(
      (label, n) => host.choose(label, n),
      (label) => host.buggify?.(label) ?? false,
    );
    this.#situation = at ?? {
      state: core.init(options, durable),
      timers: new Map(),
      gate: createGate(),
      persists: [],
      now: 0 as Ticks,
      nextTicket: 0,
      nextSequence: 0,
    };
    for (const [label, { ticket }] of this.#situation.timers) this.#labels.set(ticket, label);
  }

  /** Creates a driver that continues from another driver's `situation`. The new driver owns and mutates that object. */
  static resume<S extends CoreShape>(core: Core<S>, host: DriverHost<S>, situation: DriverSituation<S>): CoreDriver<S> {
    return new CoreDriver<S>(core, undefined, host, undefined, situation);
  }

  /** The core's state, for inspection and checkers. Do not mutate it. */
  get state(): S['State'] {
    return this.#situation.state;
  }

  /** The state of the core and the driver. Read it between events, and clone it to keep it: the driver mutates it. */
  get situation(): DriverSituation<S> {
    return this.#situation;
  }

  /** Returns the core's name for the timer with this ticket, or undefined if that timer is no longer set. */
  timerOf(ticket: number): S['Timer'] | undefined {
    const label = this.#labels.get(ticket);
    return label === undefined ? undefined : this.#situation.timers.get(label)?.timer;
  }

  /** Delivers the `start` event. `restarted` is true if this node has had an earlier incarnation. */
  start(now: Ticks, restarted: boolean): void {
    this.#step({ kind: 'start', now: this.#advance(now), restarted });
  }

  /** Delivers a message from node `from`. */
  message(now: Ticks, from: NodeId, message: S['Message']): void {
    this.#step({ kind: 'message', now: this.#advance(now), from, message });
  }

  /** Fires the timer with this ticket. Returns false if that timer has already fired, or was cancelled or replaced. */
  timeout(now: Ticks, ticket: number): boolean {
    const label = this.#labels.get(ticket);
    if (label === undefined) return false;
    const entry = this.#situation.timers.get(label);
    this.#labels.delete(ticket);
    this.#situation.timers.delete(label);
    if (entry !== undefined) this.#step({ kind: 'timeout', now: this.#advance(now), timer: entry.timer });
    return true;
  }

  /** Delivers a request. Pass `null` as `id` if no reply is wanted. */
  request(now: Ticks, id: RequestId | null, request: S['Request']): void {
    this.#step({ kind: 'request', now: this.#advance(now), id, request });
  }

  /**
   * Reports that every record up to and including `sequence` is durable. One call can acknowledge many records.
   *
   * @throws TROUPE_CORE_DRIVER if that persist is not in flight, or if called during a step.
   */
  persisted(now: Ticks, sequence: number): void {
    this.#advance(now);
    this.#expectAcknowledgement(sequence);
    let oldest = this.#situation.persists[0];
    while (oldest !== undefined && oldest.sequence <= sequence) {
      this.#situation.persists.shift();
      for (const send of persistEnded(this.#situation.gate, oldest.label, true)) this.#host.send(send.to, send.message);
      this.#step({ kind: 'persisted', now: this.#situation.now, token: oldest.token });
      oldest = this.#situation.persists[0];
    }
  }

  /**
   * Reports that the oldest persist in flight failed, and drops the sends that were waiting for it.
   *
   * @throws TROUPE_CORE_DRIVER if `sequence` is not the oldest persist in flight, or if called during a step.
   */
  persistFailed(now: Ticks, sequence: number, reason: string): void {
    this.#advance(now);
    this.#expectAcknowledgement(sequence);
    const oldest = this.#situation.persists.shift();
    if (oldest === undefined || oldest.sequence !== sequence) {
      throw contractBroken(`the failure of the oldest persist, ${oldest?.sequence}`, sequence);
    }
    for (const _dropped of persistEnded(this.#situation.gate, oldest.label, false)) this.#count(PERSIST_FAILED);
    this.#step({ kind: 'persist-failed', now: this.#situation.now, token: oldest.token, reason });
  }

  /** Delivers the state machine's result for an `apply` that had a token. */
  applied(now: Ticks, token: S['Token'], result: S['Result']): void {
    this.#step({ kind: 'applied', now: this.#advance(now), token, result });
  }

  /** Delivers an indication from the layer below. */
  indication(now: Ticks, indication: S['LowerIndication']): void {
    this.#step({ kind: 'indication', now: this.#advance(now), indication });
  }

  /** Delivers the lower layer's reply to a request that had a token. */
  replied(now: Ticks, token: S['Token'], reply: S['LowerReply']): void {
    this.#step({ kind: 'replied', now: this.#advance(now), token, reply });
  }

  // The event is untyped here because the public methods already check its payload against `S`.
  #step(event: unknown): void {
    if (this.#failure !== undefined) {
      throw new TroupeError(
        'TROUPE_CORE_FAILED',
        `Cannot deliver an event to core '${this.#core.name}': an earlier step threw. Start a new incarnation.`,
        {
          cause: this.#failure,
        },
      );
    }
    if (this.#phase !== 'idle') throw contractBroken('one event at a time, after the last one’s effects', this.#phase);
    this.#phase = 'stepping';
    this.#out.isOpen = true;
    try {
      assertSynchronous(this.#core.step(this.#situation.state, event as Event<S>, this.#out), this.#core.name);
      this.#phase = 'executing';
      for (const effect of this.#out.take()) this.#execute(effect);
    } catch (error) {
      // Discard the step's effects: a node with a broken invariant must not send anything more.
      this.#failure = error ?? new Error('thrown without a value');
      this.#out.take();
      throw error;
    } finally {
      this.#out.isOpen = false;
      this.#phase = 'idle';
    }
  }

  #execute(effect: Effect<S>): void {
    switch (effect.kind) {
      case 'send':
        this.#send(effect);
        return;
      case 'set-timer':
        this.#setTimer(effect.timer, effect.delay);
        return;
      case 'cancel-timer':
        this.#cancelTimer(effect.timer);
        return;
      case 'persist':
        this.#persist(effect.token, effect.record);
        return;
      case 'forget':
        this.#situation.gate.failed.delete(labelOf(effect.token));
        return;
      case 'apply':
        this.#host.apply(effect.command, effect.token);
        return;
      case 'reply':
        this.#host.reply(effect.id, effect.reply);
        return;
      case 'indicate':
        this.#host.indicate(effect.indication);
        return;
      case 'request':
        this.#host.request(effect.request, effect.token);
        return;
      case 'ignore':
        this.#count(effect.reason);
        return;
    }
  }

  #send(effect: Send<S>): void {
    const verdict = effect.after === undefined ? 'free' : passGate(this.#situation.gate, labelOf(effect.after), effect);
    if (verdict === 'free') {
      this.#host.send(effect.to, effect.message);
    } else if (verdict === 'dropped') {
      this.#count(PERSIST_FAILED);
    }
  }

  #setTimer(timer: S['Timer'], delay: Ticks): void {
    const ticket = this.#situation.nextTicket++;
    const label = labelOf(timer);
    const old = this.#situation.timers.get(label)?.ticket;
    this.#situation.timers.set(label, { ticket, timer });
    this.#labels.set(ticket, label);
    if (old === undefined) return this.#host.setTimer(ticket, delay);
    this.#labels.delete(old);
    if (this.#host.resetTimer !== undefined) return this.#host.resetTimer(old, ticket, delay);
    this.#host.cancelTimer(old);
    this.#host.setTimer(ticket, delay);
  }

  #cancelTimer(timer: S['Timer']): void {
    const label = labelOf(timer);
    const entry = this.#situation.timers.get(label);
    if (entry === undefined) return;
    this.#situation.timers.delete(label);
    this.#labels.delete(entry.ticket);
    this.#host.cancelTimer(entry.ticket);
  }

  #persist(token: S['Token'], record: S['Record']): void {
    const { fold, name } = this.#core;
    assert(fold !== undefined, 'a core that persists to have fold', { core: name });
    const sequence = this.#situation.nextSequence++;
    const label = labelOf(token);
    this.#situation.persists.push({ sequence, token, label });
    persistStarted(this.#situation.gate, label);
    this.#host.persist(sequence, record);
  }

  #expectAcknowledgement(sequence: number): void {
    if (this.#phase !== 'idle') throw contractBroken('an acknowledgement outside a step', this.#phase);
    const oldest = this.#situation.persists[0];
    if (oldest === undefined || sequence < oldest.sequence || sequence >= this.#situation.nextSequence) {
      throw contractBroken(
        `the acknowledgement of a persist in flight, numbered ${oldest?.sequence} or higher`,
        sequence,
      );
    }
  }

  /** Keeps the core's time monotonic even if the host's clock jumps back. */
  #advance(now: Ticks): Ticks {
    if (now > this.#situation.now) this.#situation.now = now;
    return this.#situation.now;
  }

  #count(reason: string): void {
    const problem = problemIn(reason);
    if (problem !== undefined) return this.#host.problem?.(...problem);
    const known = this.#ignored.has(reason) || this.#ignored.size < IGNORE_REASONS_MAX;
    const key = known ? reason : 'other';
    this.#ignored.set(key, (this.#ignored.get(key) ?? 0) + 1);
  }
}

function contractBroken(expected: string, got: unknown): TroupeError {
  return new TroupeError(
    'TROUPE_CORE_DRIVER',
    `The host violated the driver contract. Expected ${expected}, got ${String(got)}. Fix the host of this core.`,
    {
      data: { expected, got },
    },
  );
}
