/** The `withClock` operator, which timestamps a core's messages. */
import {
  type AnyShape,
  assertDefined,
  assertOption,
  assertSynchronous,
  type Core,
  type CoreShape,
  type Effects,
  type Event,
  type Name,
  type NodeId,
  PartPort,
  type Ticks,
} from '@troupe/protocol';
import { type Clock, isNodeId, NODE_ID_LENGTH_MAX } from './clock.ts';

/** A message together with the timestamp of its send event. */
export interface Stamped<Message, Stamp> {
  readonly stamp: Stamp;
  readonly message: Message;
}

/** The shape of the core that `withClock` returns. Its messages are timestamped, and its state includes the clock's. */
export type WithClock<S extends CoreShape, ClockState, Stamp> = Omit<S, 'Options' | 'State' | 'Message' | 'Layers'> & {
  Options: S['Options'] & { readonly self: NodeId };
  State: ClockedState<S['State'], ClockState, Stamp>;
  Message: [S['Message']] extends [never] ? never : Stamped<S['Message'], Stamp>;
};

/** The state of the core that `withClock` returns. */
export interface ClockedState<State, ClockState, Stamp> {
  readonly core: State;
  readonly clock: ClockState;
  /** The timestamp of this node's latest event, or `undefined` before the first. */
  stamp: Stamp | undefined;
}

/**
 * Adds a clock to a core without changing its behaviour. Every step and every send counts as an event. Outgoing
 * messages carry a timestamp, and incoming timestamps are merged. The inner core sees none of this. Read the latest
 * timestamp from `state.stamp`.
 *
 * A message whose timestamp the clock rejects is ignored, as if it were lost.
 *
 * The clock is not durable, so it starts again after a restart. If timestamps must not repeat, use `crashStop` or a
 * clock based on physical time, such as `hybridLogicalClock` or `boundedClock`.
 */
export function withClock<S extends CoreShape, ClockState, Stamp>(
  core: Core<S>,
  clock: Clock<ClockState, Stamp>,
): Core<WithClock<S, ClockState, Stamp>> {
  return new ClockedCore(core as unknown as Core<AnyShape>, clock as Clock<unknown, unknown>) as unknown as Core<
    WithClock<S, ClockState, Stamp>
  >;
}

type AnyState = ClockedState<unknown, unknown, unknown>;

class ClockedCore implements Core<AnyShape> {
  readonly name: string;
  readonly fold?: (durable: unknown, record: unknown) => unknown;
  readonly #core: Core<AnyShape>;
  readonly #clock: Clock<unknown, unknown>;
  readonly #port: StampingPort;

  constructor(core: Core<AnyShape>, clock: Clock<unknown, unknown>) {
    this.name = `${core.name} with ${clock.name}`;
    this.#core = core;
    this.#clock = clock;
    this.#port = new StampingPort(clock);
    if (core.fold !== undefined) this.fold = (durable, record) => core.fold?.(durable, record);
  }

  init(options: { readonly self: NodeId }, durable: unknown): AnyState {
    // With an invalid id, every peer would reject this node's timestamps.
    assertOption(isNodeId(options.self), `self, a node id of up to ${NODE_ID_LENGTH_MAX} characters`, options.self);
    return { core: this.#core.init(options, durable), clock: this.#clock.init(options.self), stamp: undefined };
  }

  step(state: AnyState, event: Event<AnyShape>, out: Effects<AnyShape>): void {
    const { now } = event;
    if (event.kind !== 'message') {
      state.stamp = this.#clock.tick(state.clock, now);
      this.#stepCore(state, event, out);
      return;
    }
    const envelope = event.message as Partial<Stamped<unknown, unknown>> | null | undefined;
    const stamp = typeof envelope === 'object' ? envelope?.stamp : undefined;
    const refusal = this.#clock.refusal(state.clock, stamp, now);
    if (refusal !== undefined) {
      out.ignore(refusal);
      return;
    }
    state.stamp = this.#clock.receive(state.clock, stamp, now);
    this.#stepCore(state, { ...event, message: envelope?.message }, out);
  }

  #stepCore(state: AnyState, event: Event<AnyShape>, out: Effects<AnyShape>): void {
    assertSynchronous(this.#core.step(state.core, event, this.#port.begin(state, event.now, out)), this.#core.name);
  }
}

class StampingPort extends PartPort {
  readonly #clock: Clock<unknown, unknown>;
  #state: AnyState | undefined;
  #now = 0 as Ticks;
  #out: Effects<AnyShape> | undefined;

  constructor(clock: Clock<unknown, unknown>) {
    super();
    this.#clock = clock;
  }

  begin(state: AnyState, now: Ticks, out: Effects<AnyShape>): this {
    this.#state = state;
    this.#now = now;
    this.#out = out;
    return this;
  }

  protected override get out(): Effects<AnyShape> {
    return assertDefined(this.#out, 'effects to be emitted within a step');
  }

  protected override scope(name: Name): Name {
    return name;
  }

  protected override tag(field: string, value: unknown): unknown {
    if (field !== 'message') return value;
    const state = assertDefined(this.#state, 'a state in a step');
    state.stamp = this.#clock.tick(state.clock, this.#now);
    return { stamp: state.stamp, message: value };
  }
}
