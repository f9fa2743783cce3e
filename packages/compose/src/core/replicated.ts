/** A table of handlers that every member runs on its own copy of the state. */
import {
  type DurableBroadcastIndication,
  type DurableBroadcastReply,
  type DurableBroadcastRequest,
  type DurableDelivery,
  type DurableTotalOrder,
  durableTotalOrder,
} from '@troupe/broadcast';
import {
  assertDefined,
  type Core,
  type CoreShape,
  type Effects,
  type Fits,
  type NodeId,
  type RequestEvent,
  type RequestId,
  type Shape,
  type StackOf,
  stack,
  TroupeError,
} from '@troupe/protocol';
import { copyValue, needsNoCopies } from '@troupe/protocol/internal';
import {
  type AnyTable,
  checkFields,
  checkHandlers,
  type Defined,
  FORMAT,
  type Guarded,
  guarded,
  type HandlerRequest,
  type HandlerTable,
  has,
  mustBe,
  mustHaveFormat,
  type None,
  type RequestsOf,
  run,
  runWrite,
  unknownHandler,
} from './handlers.ts';
import { copy, failed, type HandlerReply } from './outcome.ts';
import { type PackedState, packState, unpackState } from './packed-state.ts';

/** The argument of `replicated`. Its functions must be deterministic, and its state plain data. */
export interface ReplicatedDefinition<State, On, Reads> {
  /** The name in traces and reports. @default 'replicated' */
  readonly name?: string;
  /** Returns the initial state. */
  readonly init: () => State;
  /** Handlers that may change the state. A change stays even if the handler then throws. */
  readonly on: On & HandlerTable<NoInfer<State>>;
  /** Handlers that do not change the state. They are safe to repeat. */
  readonly reads?: Reads & HandlerTable<NoInfer<State>>;
}

/** @internal */
export interface Table {
  readonly init: () => unknown;
  readonly on: AnyTable;
  readonly reads: AnyTable;
}

/** @internal `oldest` is the origin's first call that still needs its reply. A read broadcasts null, to find its position. */
type Command = readonly [sequence: number, oldest: number, handler: string, payload: unknown] | null;

/** @internal */
interface Replica<State> extends Guarded<State> {
  readonly format: number;
  /** By origin and sequence number. An origin that catches up from another member's checkpoint finds its replies here. */
  readonly replies: Map<NodeId, Map<number, HandlerReply>>;
}

/** @internal */
type TableLayer<State = unknown, Request = HandlerRequest> = Shape<{
  Options: { readonly self: NodeId };
  State: Replica<State> & {
    readonly self: NodeId;
    readonly pending: Map<number, { readonly id: RequestId | null; readonly read: HandlerRequest | null }>;
    oldest: number;
    next: number;
  };
  Request: Request;
  Reply: HandlerReply;
  Token: number;
  LowerRequest: DurableBroadcastRequest<unknown>;
  LowerReply: DurableBroadcastReply;
  LowerIndication: DurableBroadcastIndication<unknown>;
}>;

/** The shape of the core that `replicated` returns. A member's state is `state.layers[0].data`. */
export type Replicated<State, Handlers, Lower extends CoreShape = DurableTotalOrder<unknown>> = StackOf<
  TableLayer<State, RequestsOf<Handlers>>,
  Lower
>;

const tables = new WeakMap<object, Table>();

export const findTable = (core: object): Table | undefined => tables.get(core);

export function tableOf(core: { readonly name: string }): Table {
  const table = findTable(core);
  mustBe(table !== undefined, 'the result of replicated', core?.name ?? core);
  return table;
}

/**
 * Replicates a state: every member runs each call of a handler once, and the caller gets that call's result. It returns a
 * core (a sans-I/O protocol state machine), which `defineReplicated` runs on Raft, Paxos, PBFT or its broadcast.
 *
 * @param broadcast Orders and stores the calls. The default, `durableTotalOrder()`, makes them linearizable. With
 * `durableCausal()` or `durableFifo()`, members agree only if concurrent calls commute.
 * @returns the core, with its `definition`. Spread that to define a variant.
 * @throws TROUPE_DEFINITION_INVALID
 * @example
 * ```ts
 * import { replicated } from 'troupe/compose';
 *
 * const sum = replicated({ init: () => ({ total: 0 }), on: { add: (state, by: number) => (state.total += by) } });
 * ```
 */
export function replicated<
  State extends object,
  On,
  Reads = None,
  Lower extends CoreShape = DurableTotalOrder<unknown>,
>(
  definition: ReplicatedDefinition<State, On, Reads>,
  broadcast?: Core<Lower> & Fits<TableLayer, Lower>,
): Core<Replicated<State, On & Reads, Lower>> &
  Defined<ReplicatedDefinition<State, On, Reads>, { on: On; reads: Reads }> {
  checkFields('replicated', definition, { name: 'string', init: 'function', on: 'object', reads: 'object' });
  const { name = 'replicated', init, on, reads = {} } = definition;
  checkHandlers([on, reads], false);
  const lower = broadcast ?? durableTotalOrder();
  mustBe(typeof lower.fold === 'function', 'a durable broadcast, such as durableCausal()', lower.name ?? lower);
  const table = { init, on, reads } as Table;
  const core = stack(needsNoCopies(layerOf(name, table)), lower as Core<DurableTotalOrder<unknown>>);
  tables.set(core, table);
  return Object.assign(core, { definition: { ...definition, reads } }) as never;
}

type State = TableLayer['State'];
type Out = Effects<TableLayer>;

function layerOf(name: string, table: Table): Core<TableLayer> {
  return {
    name,
    init: ({ self }) => ({
      format: FORMAT,
      ...guarded(table.init()),
      replies: new Map(),
      self,
      pending: new Map(),
      oldest: 0,
      next: 0,
    }),
    step(state, event, out) {
      if (event.kind === 'request') onRequest(table, state, event, out);
      if (event.kind === 'replied') onReplied(table, state, event.token, event.reply, out);
      if (event.kind !== 'indication') return;
      const { indication } = event;
      if (indication.kind === 'deliver') onDelivery(table, state, indication, out);
      if (indication.kind !== 'restore') return;
      const { data, ...rest } = indication.state as Replica<PackedState>;
      mustHaveFormat(rest);
      Object.assign(state, copyValue(rest), { data: unpackState(data) });
    },
  };
}

function onRequest({ on, reads }: Table, state: State, { id, request }: RequestEvent<HandlerRequest>, out: Out): void {
  const isRead = has(reads, request?.handler);
  if (!isRead && !has(on, request?.handler))
    return out.reply(id, failed(unknownHandler(request?.handler, { ...on, ...reads }), ''));
  const sequence = state.next++;
  state.pending.set(sequence, { id, read: isRead ? request : null });
  const message: Command = isRead ? null : [sequence, state.oldest, request.handler, request.payload];
  out.request({ kind: 'broadcast', message }, sequence);
}

function onDelivery(table: Table, state: State, delivery: DurableDelivery<unknown>, out: Out): void {
  const { from, message, index, isCheckpointDue } = delivery;
  const { format, data, runs, replies } = state;
  if (message !== null) {
    const [sequence, oldest, handler, payload] = message as NonNullable<Command>;
    const kept = replies.get(from) ?? new Map<number, HandlerReply>();
    // Sequence numbers start again when the origin restarts.
    for (const earlier of kept.keys()) {
      if (earlier >= oldest && earlier < sequence) break;
      kept.delete(earlier);
    }
    replies.set(from, kept.set(sequence, runWrite(table.on, state, { handler, payload })));
  }
  if (!isCheckpointDue) return;
  out.request({
    kind: 'checkpoint',
    index,
    state: { ...(copyValue({ format, runs, replies }) as object), data: packState(data) },
  });
}

function onReplied(table: Table, state: State, sequence: number, reply: DurableBroadcastReply, out: Out): void {
  const { pending, replies, self } = state;
  const { id, read } = assertDefined(pending.get(sequence), 'a reply to a pending broadcast');
  pending.delete(sequence);
  while (state.oldest < state.next && !pending.has(state.oldest)) state.oldest++;
  if (reply.kind === 'rejected') {
    const code = reply.reason === 'log-full' ? 'TROUPE_SERVICE_OVERLOADED' : 'TROUPE_VALUE_REFUSED';
    out.reply(id, failed(new TroupeError(code, reply.detail), ''));
  } else if (read !== null) out.reply(id, run(table.reads, state, read));
  else out.reply(id, copy(assertDefined(replies.get(self)?.get(sequence), 'an accepted call to have a reply')));
}
