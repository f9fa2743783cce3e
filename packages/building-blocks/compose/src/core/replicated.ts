/** A table of handlers that every member runs on its own copy of the state. */
import { type DurableTotalOrder, durableTotalOrder } from '@troupe/broadcast';
import { type Core, type CoreShape, type Fits, type StackOf, stack } from '@troupe/protocol';
import { needsNoCopies } from '@troupe/protocol/internal';
import { checksumOf } from './checksums.ts';
import {
  checkFields,
  checkHandlers,
  type Defined,
  type HandlerTable,
  mustBe,
  type None,
  type RequestsOf,
} from './handlers.ts';
import type { TableContext } from './table/table-context.ts';
import { type HostedTable, layerOf, type TableLayer } from './table/table-layer.ts';

/** The argument of `replicated`. Its functions must be deterministic. Take time and randomness from a handler's third argument. */
export interface ReplicatedDefinition<State, On, Reads> {
  /** The name in traces and reports. @default 'replicated' */
  readonly name?: string;
  /** Returns the initial state. */
  readonly init: () => State;
  /** Handlers that may change the state. A change stays even if the handler then throws. */
  readonly on: On & HandlerTable<NoInfer<State>, [TableContext]>;
  /** Handlers that only read the state, and are safe to repeat. A call fails if a check finds that it has changed the state. */
  readonly reads?: Reads & HandlerTable<NoInfer<State>, [TableContext]>;
}

/** The shape of the core that `replicated` returns. A member's state is `state.layers[0].data`. */
export type Replicated<State, Handlers, Lower extends CoreShape = DurableTotalOrder<unknown>> = StackOf<
  TableLayer<State, RequestsOf<Handlers>>,
  Lower
>;

/** The key of the table on its core. It is not enumerable, because a spread core may have other methods. */
const TABLE = Symbol('table');

export const findTable = (core: object): HostedTable | undefined =>
  (core as { readonly [TABLE]?: HostedTable })?.[TABLE];

export function tableOf(core: { readonly name: string }): HostedTable {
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
  const code = checksumOf(`${init}${Object.entries(on)}`);
  const table = { init, on, reads, code, hosts: new WeakMap() } as HostedTable;
  const core = stack(needsNoCopies(layerOf(name, table)), lower as Core<DurableTotalOrder<unknown>>);
  Object.defineProperty(core, TABLE, { value: table });
  return Object.assign(core, { definition: { ...definition, reads } }) as never;
}
