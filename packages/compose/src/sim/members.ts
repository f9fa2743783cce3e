/** The members as invariants, `eventually` properties and scripts see them. */
import type { AnyShape, Core, CoreShape, NodeId } from '@troupe/protocol';
import type { NodeView } from '@troupe/sim';
import type { NestedCore } from '../core/nested-cores.ts';
import type { OwnState, VolatileState } from './own-states.ts';

/** The states of a protocol, a table or a hand-written core at one member. */
export interface MemberStates<State, Volatile = unknown, Parts = unknown> {
  /** A protocol's state is the one on the member's disk, or the initial state while the disk is empty. */
  readonly state: State;
  /** It is undefined while the member is down, and may be ahead of `state`. */
  readonly volatile: Volatile | undefined;
  /** The states of the parts in `uses`, by name. */
  readonly parts: Parts;
}

/** An honest member of a simulated group. Do not change its states. */
export interface SimulatedMember<State, Volatile = unknown, Parts = unknown>
  extends MemberStates<State, Volatile, Parts> {
  /** The id of the member. */
  readonly id: NodeId;
  /** Whether the member is running. */
  readonly isUp: boolean;
  /** The member's clock, as `now()` in its generators reads it. Clocks differ in offset and rate. @units ticks */
  readonly now: number;
}

/** The states of the parts in a protocol's `uses`. */
export type PartStates<Uses> = {
  readonly [Name in keyof Uses]: Uses[Name] extends Core<infer S extends CoreShape>
    ? Uses[Name] extends { readonly definition: infer Definition }
      ? MemberStates<
          OwnState<S>,
          VolatileState<S>,
          Definition extends { readonly uses?: infer Inner } ? PartStates<Inner> : unknown
        >
      : MemberStates<S['State'], undefined>
    : never;
};

type Node = NodeView<AnyShape>;
export type AnyMember = SimulatedMember<never, never, never>;

export class Members {
  readonly #root: NestedCore;
  /** For each protocol: its parts by name, with undefined for a hand-written core. */
  readonly #parts = new Map<NestedCore, (readonly [string, NestedCore | undefined])[]>();

  /** @param nested at least one, with the outermost first */
  constructor(nested: readonly NestedCore[]) {
    this.#root = nested[0] as NestedCore;
    for (const core of nested) {
      const find = (name: string) =>
        nested.find(({ path }) => JSON.stringify(path) === JSON.stringify([...core.path, name]));
      this.#parts.set(
        core,
        Object.keys(core.program?.parts ?? {}).map((name) => [name, find(name)]),
      );
    }
  }

  /** Leaves out a liar, and a member with an earlier version of the table, whose state may have another type. */
  select(nodes: readonly Node[]): Node[] {
    const { table, stateIn } = this.#root;
    return nodes.filter(
      (node) => !node.isByzantine && (table === undefined || (stateIn(node.state).version ?? 1) === table.latest),
    );
  }

  readonly memberOf = (node: Node): AnyMember =>
    ({ id: node.id, isUp: node.isUp, now: node.now, ...this.#statesOf(this.#root, node) }) as unknown as AnyMember;

  /** A protocol's state is the one on disk, because no other member or client can have seen a later write. */
  #statesOf(core: NestedCore, node: Node): MemberStates<unknown> {
    const running = core.stateIn(node.state);
    const stored = core.table === undefined ? core.durableIn(node.durable) : running;
    // Until a member's first record is on disk, that record has its initial state.
    const state = (stored?.own ?? stored)?.data ?? running.writing?.record.base?.data ?? running.data;
    const parts: Record<string, MemberStates<unknown>> = {};
    for (const [name, part] of this.#parts.get(core) ?? [])
      parts[name] = part ? this.#statesOf(part, node) : { state: running.parts[name], volatile: undefined, parts: {} };
    return { state, volatile: node.isUp ? running.volatile?.data : undefined, parts };
  }
}
