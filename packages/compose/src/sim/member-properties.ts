/** Converts the checks of members, and the conditions of a script, to those of nodes that the simulator takes. */
import type { AnyShape } from '@troupe/protocol';
import { copyValue, isRecord } from '@troupe/protocol/internal';
import type { ClientWorld, NodeView, Properties, View } from '@troupe/sim';
import { isObject, mustBe } from '../core/handlers.ts';
import type { NestedCore } from '../core/nested-cores.ts';
import { type AnyMember, Members, type SimulatedMember } from './members.ts';

/** Checks the states of the honest members, without changing them. Returns true, or else false or an explanation. */
export type Invariant<State, Volatile = unknown, Parts = unknown> = (
  members: readonly (SimulatedMember<State, Volatile, Parts> & {
    /** A copy of the member from before its latest event. At the start of a run, it equals the member. */
    readonly previous: SimulatedMember<State, Volatile, Parts>;
  })[],
) => boolean | string;

type Node = NodeView<AnyShape>;
type AnyView = View<AnyShape, unknown>;
type Named<Check> = Readonly<Record<string, Check>>;
type AnyInvariant = Invariant<never, never, never>;

export function invariantsOf(
  nested: readonly NestedCore[],
  invariants: Named<AnyInvariant> = {},
): Properties<AnyShape, unknown> {
  const copies = new WeakMap<Node, { steps: number; latest: AnyMember; previous: AnyMember }>();
  // Handlers change a state in place, so it is copied after each event of its member.
  const withPrevious = (node: Node, member: AnyMember): AnyMember & { previous: AnyMember } => {
    let known = copies.get(node);
    if (known?.steps !== node.steps) {
      const latest = copyValue(member) as AnyMember;
      known = { steps: node.steps, latest, previous: known?.latest ?? latest };
      copies.set(node, known);
    }
    return { ...member, previous: known.previous };
  };
  return propertiesOf('invariants', nested, invariants, (invariant, members, view) => {
    const nodes = members.select(view.nodes);
    if (nodes.length === 0) return true;
    if (view.cannotDecide !== undefined) return explored(invariant, nodes.map(members.memberOf), view);
    return invariant(nodes.map((node) => withPrevious(node, members.memberOf(node))));
  });
}

/** The explorer reaches a state by many paths, so a state has no single predecessor. Its clocks may also stand still. */
function explored(invariant: AnyInvariant, members: readonly AnyMember[], view: AnyView): boolean | string {
  let reason: string | undefined;
  const result = invariant(
    members.map((member) => ({
      ...member,
      get previous() {
        reason = 'it reads previous, which only troupe sim has';
        return member;
      },
      get now() {
        if (view.timersIgnoreClock) reason ??= 'it reads now, which stays 0 while timers fire; set exploration.clock';
        return member.now;
      },
    })),
  );
  if (reason === undefined) return result;
  view.cannotDecide?.(reason);
  return true;
}

/** Returns whether an option is a plain object of functions. The entries of a Map would be ignored. */
export const areNamedFunctions = (value: unknown): boolean =>
  isObject(value) && isRecord(value) && Object.values(value).every((each) => typeof each === 'function');

export function eventualPropertiesOf(
  nested: readonly NestedCore[],
  checks: Named<(members: readonly AnyMember[]) => boolean | string>,
): Properties<AnyShape, unknown> {
  return propertiesOf('eventually', nested, checks, (check, members, { nodes }) =>
    check(members.select(nodes).map(members.memberOf)),
  );
}

/** Returns the world of a script, whose conditions receive members. */
export function scriptWorld(nested: readonly NestedCore[], world: ClientWorld<AnyShape>): ClientWorld<AnyShape> {
  const when: typeof world.when = (condition, action) => {
    if (typeof condition !== 'function') return world.when(condition, action);
    const members = membersOf('world.when', nested);
    world.when((nodes) => condition(members.select(nodes).map(members.memberOf)), action);
  };
  return Object.defineProperties(
    {} as typeof world,
    Object.assign(Object.getOwnPropertyDescriptors(world), { when: { value: when, enumerable: true } }),
  );
}

function propertiesOf<Check>(
  option: string,
  nested: readonly NestedCore[],
  checks: Named<Check>,
  evaluate: (check: Check, members: Members, view: AnyView) => boolean | string,
): Properties<AnyShape, unknown> {
  mustBe(areNamedFunctions(checks), `${option} to be an object of named functions`, checks);
  return Object.fromEntries(
    Object.entries(checks).map(([name, check]) => {
      const members = membersOf(option, nested);
      return [name, (view: AnyView) => evaluate(check, members, view)];
    }),
  );
}

function membersOf(feature: string, nested: readonly NestedCore[]): Members {
  mustBe(nested.length > 0, `a core with ${feature} to be the result of protocol or replicated`, 'another core');
  return new Members(nested);
}
