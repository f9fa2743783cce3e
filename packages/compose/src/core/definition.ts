/** The types that the author of a protocol works with. */
import type { NodeId } from '@troupe/protocol';
import type { ArgumentsOf, HandlerTable, None, PayloadOf, ResultOf } from './handlers.ts';

/** The members of a protocol. */
export interface Group {
  /** This member. */
  readonly self: NodeId;
  /** All members, sorted by name. */
  readonly nodes: readonly NodeId[];
}

/** The third argument of a handler in `reads` or `writes`. */
export interface CallContext extends Group {
  /** The member that made the call. */
  readonly from: NodeId;
}

/** Work that a generator waits for with `yield*`. It is also the return type of a generator that others call. */
export type Waiting<Result> = Generator<unknown, Result, unknown>;

/** The options of a call to members. */
export interface MemberCallOptions {
  /** After this many ticks, the call throws TROUPE_PROTOCOL_TIMEOUT. @default no limit besides that of the request */
  readonly timeout?: number;
}

/** Calls the handlers of one member. */
export type MemberCalls<Handlers> = {
  readonly [K in keyof Handlers]: (
    ...call: ArgumentsOf<PayloadOf<Handlers[K]>, MemberCallOptions>
  ) => Waiting<ResultOf<Handlers[K]>>;
};

/**
 * Calls the handlers of several members, and returns the first results that make a quorum, ordered by member. A member
 * whose handler throws does not count. The call throws that error when a quorum has become impossible.
 */
export type QuorumCalls<Handlers> = {
  readonly [K in keyof Handlers]: (
    ...call: ArgumentsOf<PayloadOf<Handlers[K]>, MemberCallOptions>
  ) => Waiting<ResultOf<Handlers[K]>[]>;
};

/** Sends one-way messages, which can be lost. */
export type OneWayCalls<Handlers> = {
  readonly [K in keyof Handlers]: (...call: ArgumentsOf<PayloadOf<Handlers[K]>, never>) => void;
};

/** Calls the protocols in `uses`, by name. Each has the handlers that its clients can call. */
export type PartCalls<Uses> = {
  readonly [K in keyof Uses]: Uses[K] extends { readonly definition: infer D extends { on: unknown; reads: unknown } }
    ? MemberCalls<D extends { writes: unknown } ? D['on'] : D['on'] & D['reads']>
    : never;
};

/** The first argument of a protocol's generators. A call is retransmitted until it ends, and writes at most once at each member. */
export interface ProtocolContext<Handlers> extends Group {
  /** The members other than this one. */
  readonly others: readonly NodeId[];
  /** Identifies this run of the generator, across members and restarts. */
  readonly id: string;
  /** Calls this member. */
  readonly local: MemberCalls<Handlers>;
  /** Calls all members, and waits for more than half of them. */
  readonly majority: QuorumCalls<Handlers>;
  /** Calls all members, and waits for all. */
  readonly all: QuorumCalls<Handlers>;
  /** Calls one member, given by its name or by its index in `nodes`. The index -1 means the last member. */
  readonly at: (member: string | number) => MemberCalls<Handlers>;
  /** Calls the given members, or all, and waits for `size` of them. */
  readonly quorum: (size: number, members?: readonly string[]) => QuorumCalls<Handlers>;
  /** Sends a call once, without waiting. It needs no `yield*`. */
  readonly tell: (members: string | readonly string[]) => OneWayCalls<Handlers>;
  /** Waits for a number of ticks. In a service, a tick is a millisecond. */
  readonly sleep: (ticks: number) => Waiting<void>;
  /** Returns a random integer from 0 to `n - 1`. */
  readonly random: (n: number) => number;
  /** Returns this member's time in ticks. It is not comparable across members or restarts. */
  readonly now: () => number;
}

/** A generator that every member runs periodically. */
export interface ProtocolTimer<Handlers, Uses = None> {
  /** The ticks before the first run, and between the end of a run and the next one. */
  readonly every: number;
  /** If it throws anything but a timeout or a `Refusal`, that is logged, and health is degraded until a run succeeds. */
  readonly run: (context: ProtocolContext<Handlers> & PartCalls<Uses>) => Waiting<unknown>;
}

/** The argument of `protocol`. Write the fields in this order, so that their types are inferred. */
export interface ProtocolDefinition<State, Reads, Writes, On, Uses = None> {
  /** The name in traces and reports. @default 'protocol' */
  readonly name?: string;
  /**
   * Results of `protocol` or `replicated`, which run on the same members. Generators find them in their context. The
   * names identify their stored data.
   */
  readonly uses?: Uses & Record<string, { readonly definition: { readonly on: unknown } }>;
  /** Returns a new member's state, as plain data. A protocol without `reads` and `writes` can omit it. */
  readonly init: (group: Group) => State;
  /** Handlers that members call, and that do not change the state. */
  readonly reads?: Reads & HandlerTable<NoInfer<State>, [CallContext]>;
  /** Handlers that members call to change the state. They run again to recover it, so they must be deterministic. */
  readonly writes?: Writes & HandlerTable<NoInfer<State>, [CallContext]>;
  /** Generators that answer clients. They must be deterministic, and a crash ends them. */
  readonly on: On &
    Record<
      string,
      // biome-ignore lint/suspicious/noExplicitAny: each handler declares its own payload.
      (context: ProtocolContext<Reads & Writes> & PartCalls<NoInfer<Uses>>, payload: any) => Waiting<unknown>
    >;
  /** Periodic work, by name. */
  readonly timers?: Record<string, ProtocolTimer<Reads & Writes, NoInfer<Uses>>>;
  /**
   * Returns the state of a member that has lost its store, from the states of all others. It must keep every promise
   * that the member may have made. Without it, `storage.join` is rejected. A protocol without `init` needs none.
   */
  readonly rebuild?: (others: State[], group: Group) => NoInfer<State>;
}

/** The options of a core from `protocol`. */
export interface ProtocolOptions extends Group {
  /** The longest wait before a call is first retransmitted. The wait doubles, up to 16 times as much. @default 50 */
  readonly retransmitTicks?: number;
}
