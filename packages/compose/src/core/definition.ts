/** The types that the author of a protocol works with. */
import type { CoreShape, Effects, NodeId, ReplyTo } from '@troupe/protocol';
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

/** The third argument of a handler in `volatileWrites`. */
export interface VolatileWriteContext<State> extends CallContext {
  /** The stored state, which the handler must not change. */
  readonly state: State;
}

/** Work that a generator waits for with `yield*`. It is also the return type of a generator that others call. */
export type Waiting<Result> = Generator<unknown, Result, unknown>;

/** The options of a call to members. */
export interface MemberCallOptions {
  /** After this many ticks, the call throws TROUPE_PROTOCOL_TIMEOUT. @default no limit besides that of the request */
  readonly timeout?: number;
}

/** The options of a call to several members. If they make a quorum impossible, it throws TROUPE_PROTOCOL_NO_QUORUM. */
export interface QuorumCallOptions<Result> extends MemberCallOptions {
  /** Only the results that pass this test count. A member whose result fails it is not asked again. */
  readonly where?: (result: Result, member: NodeId) => boolean;
  /** The results of the quorum must have equal values of this function, such as their view number. */
  readonly same?: (result: Result, member: NodeId) => unknown;
  /**
   * Receives each result that `where` or `same` did not count, just before the call returns, fails or times out. It runs
   * as part of the generator, so it may change the generator's variables.
   */
  readonly onRejected?: (result: Result, member: NodeId) => void;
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
    ...call: ArgumentsOf<PayloadOf<Handlers[K]>, QuorumCallOptions<ResultOf<Handlers[K]>>>
  ) => Waiting<ResultOf<Handlers[K]>[]>;
};

/** Calls handlers without waiting for their results. */
export type OneWayCalls<Handlers> = {
  readonly [K in keyof Handlers]: (...call: ArgumentsOf<PayloadOf<Handlers[K]>, never>) => void;
};

/** Sends requests to this member's instance of a hand-written core in `uses`. */
export interface CoreCalls<S extends CoreShape> {
  /** Sends a request, and waits for the core's reply. */
  readonly request: <R extends S['Request']>(
    request: R,
    options?: MemberCallOptions,
  ) => Waiting<ReplyTo<S['Request'], S['Reply'], R>>;
  /** Sends a request without asking for a reply. It needs no `yield*`. */
  readonly tell: (request: S['Request']) => void;
}

/** @internal The shape of a hand-written core. It is `never` for the results of `protocol` and `replicated`. */
type ShapeOf<Part> = Part extends { readonly definition: object }
  ? never
  : Part extends { step(state: never, event: never, out: Effects<infer S>): void }
    ? S
    : never;

/** @internal The options of the hand-written cores in `uses`, which receive those of their member. */
export type PartOptions<Uses> = {
  [K in keyof Uses]: (options: Uses[K] extends { readonly definition: object } ? unknown : OptionsOf<Uses[K]>) => void;
}[keyof Uses] extends (options: infer All) => void
  ? All
  : unknown;
/** @internal */
type OptionsOf<Part> = Part extends { init(options: infer Options, durable: never): unknown } ? Options : unknown;

/** Calls the parts in `uses`, by name. A protocol or a table has the handlers that its clients can call. */
export type PartCalls<Uses> = {
  readonly [K in keyof Uses]: Uses[K] extends { readonly definition: infer D extends { on: unknown; reads: unknown } }
    ? MemberCalls<D extends { writes: unknown } ? D['on'] : D['on'] & D['reads']>
    : CoreCalls<ShapeOf<Uses[K]>>;
};

/** The part of a `GeneratorContext` that calls members. A call is retransmitted until it ends, and writes at most once at each member. */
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
  /** Sends a call once, without waiting, so it can be lost. It needs no `yield*`. */
  readonly tell: (members: string | readonly string[]) => OneWayCalls<Handlers>;
  /** Waits for a number of ticks. In a service, a tick is a millisecond. */
  readonly sleep: (ticks: number) => Waiting<void>;
  /** Returns a random integer from 0 to `n - 1`. */
  readonly random: (n: number) => number;
  /** Returns this member's time in ticks. It is not comparable across members or restarts. */
  readonly now: () => number;
}

/** The first argument of a protocol's generators. */
export interface GeneratorContext<Handlers, State = unknown, Memory = never> extends ProtocolContext<Handlers> {
  /**
   * Sends a call without waiting, and retransmits it until each member has answered or this member crashes. It needs no
   * `yield*`, and continues after the generator has ended.
   *
   * @throws TROUPE_SERVICE_OVERLOADED, without sending, if one of the members has not answered 65,536 earlier calls
   */
  readonly send: (members: string | readonly string[]) => OneWayCalls<Handlers>;
  /**
   * Waits until a function of this member's state returns a truthy value, and returns a copy of that value. The function
   * runs now and after each write, and must not change the state. The wait ends once the writes that it saw are durable.
   * In a protocol with `volatile`, the function also receives that state.
   */
  readonly until: <Result>(
    condition: (state: State, ...volatile: [Memory] extends [never] ? [] : [Memory]) => Result,
    options?: MemberCallOptions,
  ) => Waiting<Exclude<Result, false | null | undefined>>;
  /** Runs calls or generators together, and returns all results. If one throws, the others end as in a crash. */
  readonly parallel: <const Branches extends readonly Waiting<unknown>[]>(
    branches: Branches,
  ) => Waiting<{ -readonly [K in keyof Branches]: ResultOf<() => Branches[K]> }>;
  /** Runs calls or generators together, and returns or throws as the first does. The others end as in a crash. */
  readonly race: <const Branches extends readonly Waiting<unknown>[]>(
    branches: Branches,
  ) => Waiting<ResultOf<() => Branches[number]>>;
}

/** @internal Unit tests pass a hand-built `ProtocolContext` to a definition's generators, so they require no more. */
export type Testable<On> = {
  [K in keyof On]: On[K] extends (context: infer Context, ...rest: infer Rest) => infer Result
    ? keyof GeneratorContext<None> extends keyof Context
      ? (context: Omit<Context, 'send' | 'until' | 'parallel' | 'race'> & Partial<Context>, ...rest: Rest) => Result
      : On[K]
    : On[K];
};

/** @internal The exact types of the `definition` that `protocol` returns. */
export interface Tables<Uses, Reads, Writes, On, VolatileWrites = None, Reactions = None> {
  uses: Uses;
  reads: Reads;
  writes: Writes;
  volatileWrites?: VolatileWrites;
  upon?: Reactions;
  // biome-ignore lint/suspicious/noExplicitAny: a variant that spreads this definition has another context.
  start?: (context: any) => Waiting<unknown> | undefined;
  on: Testable<On>;
  timers?: Record<
    string,
    ProtocolTimer<
      Reads & Writes & VolatileWrites & UponOnly<Reactions, keyof (Reads & Writes & VolatileWrites & Uses)>,
      Uses
    >
  >;
}

/** A generator that every member runs periodically. */
export interface ProtocolTimer<Handlers, Uses = None, Context = ProtocolContext<Handlers>> {
  /** The ticks before the first run, and between the end of a run and the next one. */
  readonly every: number;
  /** If it throws anything but a timeout or a `Refusal`, that is logged, and health is degraded until a run succeeds. */
  readonly run: (context: Context & PartCalls<Uses>) => Waiting<unknown>;
}

/** @internal The payload of the handler, or the indication of the part, that has this name. */
type InputOf<Name, Handlers, Uses> = Name extends keyof Handlers
  ? PayloadOf<Handlers[Name]>
  : Name extends keyof Uses
    ? Uses[Name] extends { step(state: never, event: never, out: Effects<infer S>): void }
      ? S['Indication']
      : never
    : Declared;
// biome-ignore lint/suspicious/noExplicitAny: a handler that only `upon` has declares its own payload and result.
type Declared = any;
/** @internal The handlers that only `upon` has, within `upon`. Their types cannot be inferred from themselves. */
type Untyped<Names extends string> = { [Name in Names]: (context: never, payload: Declared) => Waiting<Declared> };
/** @internal The handlers that only `upon` has. */
type UponOnly<Reactions, Others> = { [Name in Exclude<keyof Reactions, Others>]: Reactions[Name] };
/** @internal An indication has no caller. */
type CallOf<Name, Handlers, Uses> = Name extends keyof Handlers
  ? HandledCall<AnswerOf<Name, Handlers>>
  : Name extends keyof Uses
    ? undefined
    : HandledCall<undefined>;
/** @internal */
type AnswerOf<Name, Handlers> = Name extends keyof Handlers ? ResultOf<Handlers[Name]> : unknown;
/** @internal A function that has nothing to wait for need not be a generator. */
type MaybeWaiting<Result> = Waiting<Result | void> | void;

/** The third argument of a generator in `upon` that reacts to a call. */
export interface HandledCall<Result> {
  /** The member that made the call. */
  readonly from: NodeId;
  /** The result of the handler. */
  readonly result: Result;
}

/** @internal The context of the generators in a definition. It has `indicate` only if the definition has `indicates`. */
type ContextOf<Handlers, State, Indicates, Memory> = [Indicates] extends [undefined]
  ? GeneratorContext<Handlers, State, Memory>
  : GeneratorContext<Handlers, State, Memory> & {
      /** Notifies the user of this protocol at this member. It needs no `yield*`, and a crash can lose the indication. */
      readonly indicate: (...values: Indicates extends (...values: infer Values) => unknown ? Values : never) => void;
    };

/** The argument of `protocol`. Write the fields in this order, so that their types are inferred. */
export interface ProtocolDefinition<
  State,
  Reads,
  Writes,
  On,
  Uses = None,
  Upon extends string = never,
  Indicates = never,
  Memory = never,
  VolatileWrites = None,
  Reactions = unknown,
> {
  /** The name in traces and reports. @default 'protocol' */
  readonly name?: string;
  /**
   * Results of `protocol` or `replicated`, or other cores, which run on the same members. Generators find them in their
   * context. The names identify their stored data.
   */
  readonly uses?: Uses & Record<string, { readonly definition: { readonly on: unknown } } | { readonly step: unknown }>;
  /**
   * Builds an indication (an upcall) from the arguments of `indicate`, and adds that function to the context. A protocol
   * that uses this one receives the indication in `upon`, and a handle in `subscribe`.
   */
  readonly indicates?: Indicates & ((...values: never[]) => unknown);
  /** Returns a new member's state. A protocol without `reads` and `writes` can omit it. */
  readonly init: (group: Group) => State;
  /** Returns the state that is not stored. It runs at each start of a member. */
  readonly volatile?: (group: Group) => Memory;
  /** Handlers that members call, and that change no state. With `volatile`, their third argument has that state. */
  readonly reads?: Reads &
    HandlerTable<
      NoInfer<State>,
      [NoInfer<[Memory] extends [never] ? CallContext : CallContext & { readonly volatile: Memory }>]
    >;
  /** Handlers that members call to change the state. They run again to recover it, so they must be deterministic. */
  readonly writes?: Writes & HandlerTable<NoInfer<State>, [CallContext]>;
  /** Handlers that members call to change the volatile state. They write nothing to disk, and can run again after a crash. */
  readonly volatileWrites?: VolatileWrites & HandlerTable<NoInfer<Memory>, [VolatileWriteContext<NoInfer<State>>]>;
  /**
   * Generators that react to a call or to an indication, by the name of the handler or of the part.
   *
   * One that is named after a handler starts when the handler has returned and its write is durable. The call is answered
   * when the generator ends: with its result, or with the handler's if that is undefined. After a crash it runs again if
   * the caller still waits. Its waits throw TROUPE_PROTOCOL_TIMEOUT 10,000 ticks after the caller has stopped waiting.
   *
   * Any other name defines a handler that only runs its generator. Other generators in `upon` see it without its types.
   */
  readonly upon?: Reactions & {
    readonly [Name in Upon]: (
      context: ContextOf<
        Reads &
          Writes &
          VolatileWrites &
          Untyped<Exclude<NoInfer<Upon>, keyof (Reads & Writes & VolatileWrites & Uses)>>,
        NoInfer<State>,
        NoInfer<Indicates>,
        NoInfer<Memory>
      > &
        PartCalls<NoInfer<Uses>>,
      payload: NoInfer<InputOf<Name, Reads & Writes & VolatileWrites, Uses>>,
      call: NoInfer<CallOf<Name, Reads & Writes & VolatileWrites, Uses>>,
    ) => NoInfer<MaybeWaiting<AnswerOf<Name, Reads & Writes & VolatileWrites>>>;
  };
  /** Runs at each start of a member, including the first. Other generators begin when it first waits. */
  readonly start?: (
    context: ContextOf<
      Reads & Writes & VolatileWrites & UponOnly<Reactions, keyof (Reads & Writes & VolatileWrites & Uses)>,
      NoInfer<State>,
      NoInfer<Indicates>,
      NoInfer<Memory>
    > &
      PartCalls<NoInfer<Uses>>,
  ) => MaybeWaiting<unknown>;
  /** Generators that answer clients. They must be deterministic, and a crash ends them. */
  readonly on: On &
    Record<
      string,
      (
        context: ContextOf<
          Reads & Writes & VolatileWrites & UponOnly<Reactions, keyof (Reads & Writes & VolatileWrites & Uses)>,
          NoInfer<State>,
          NoInfer<Indicates>,
          NoInfer<Memory>
        > &
          PartCalls<NoInfer<Uses>>,
        // biome-ignore lint/suspicious/noExplicitAny: each handler declares its own payload.
        payload: any,
      ) => Waiting<unknown>
    >;
  /** Periodic work, by name. */
  readonly timers?: Record<
    string,
    ProtocolTimer<
      Reads & Writes,
      NoInfer<Uses>,
      ContextOf<
        Reads & Writes & VolatileWrites & UponOnly<Reactions, keyof (Reads & Writes & VolatileWrites & Uses)>,
        NoInfer<State>,
        NoInfer<Indicates>,
        NoInfer<Memory>
      >
    >
  >;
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
