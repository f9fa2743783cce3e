/**
 * Decides `eventually` properties. The property must hold at some point after the last fault on every fair path,
 * whether the path terminates or is infinite.
 *
 * A counterexample starts at an initial state or just after a fault, and takes only non-fault steps through states
 * where the property is false. It ends in a terminal state or in a weakly fair cycle: one in which no transition is
 * always enabled but never taken. Cycles are found as strongly connected components. A component contains a weakly fair
 * cycle exactly if it is weakly fair as a whole, because extending a cycle never makes it less fair. Searches that only
 * detect revisited states, such as stateright's, leave this case undecided.
 *
 * @paper Tarjan: Depth-first search and linear graph algorithms (1972); Lichtenstein, Pnueli (1985)
 */
import { IntList } from './int-list.ts';
import type { SpaceProperty, StateSpace } from './state-space.ts';
import { pathTo } from './traces.ts';

export interface Unmet {
  /** The states up to the terminal state or the start of the loop. */
  readonly path: readonly number[];
  /** The states of the loop, with the first repeated at the end. Empty for a terminal state. */
  readonly loop: readonly number[];
}

/**
 * Returns a path on which the property never holds, or `undefined` if there is none. The space must be fully explored.
 */
export function findUnmet(space: StateSpace, holds: SpaceProperty, parents: IntList): Unmet | undefined {
  const region = new Region(space, holds, parents);
  for (const state of region.order) {
    if (region.isEnd(state)) return { path: region.pathTo(state), loop: [] };
  }
  for (const component of region.components()) {
    if (!region.isFair(component)) continue;
    const entry = region.nearest(component);
    return { path: region.pathTo(entry), loop: region.loopAt(entry, new Set(component)) };
  }
  return undefined;
}

const OUTSIDE = -2;

/** The subgraph of states where the property is false that are reachable from a start without further faults. */
class Region {
  /** The states in breadth-first order from the starts. */
  readonly order: number[] = [];
  readonly #space: StateSpace;
  readonly #parents: IntList;
  /** Each state's offset in `#targets`, which lists only non-fault transitions within the region. */
  readonly #offsets: Int32Array;
  readonly #targets = new IntList();
  readonly #ends: Uint8Array;
  /** Each state's predecessor on a path from a start, or -1 for a start. */
  readonly #before: Int32Array;

  constructor(space: StateSpace, holds: SpaceProperty, parents: IntList) {
    this.#space = space;
    this.#parents = parents;
    const { size } = space;
    this.#offsets = new Int32Array(size + 1);
    this.#ends = new Uint8Array(size);
    this.#before = new Int32Array(size).fill(OUTSIDE);
    const lacks = this.#lacking(holds);
    const starts = new Uint8Array(size);
    for (let from = 0; from < size; from++) {
      this.#offsets[from] = this.#targets.length;
      let ends = true;
      space.expand(from, (to, progress) => {
        if (!progress) {
          starts[to] = 1;
          return;
        }
        ends = false;
        if (lacks[from] === 1 && lacks[to] === 1) this.#targets.push(to);
      });
      if (ends) this.#ends[from] = 1;
      if (parents.at(from) === -1) starts[from] = 1;
    }
    this.#offsets[size] = this.#targets.length;
    this.#walk(starts, lacks);
  }

  isEnd(state: number): boolean {
    return this.#ends[state] === 1;
  }

  /** Returns the component's first state in breadth-first order. */
  nearest(component: readonly number[]): number {
    const members = new Set(component);
    return this.order.find((state) => members.has(state)) as number;
  }

  /** Returns the path from an initial state to a start, and from there through the region to `state`. */
  pathTo(state: number): number[] {
    const inside: number[] = [];
    let at = state;
    for (; this.#before[at] !== -1; at = this.#before[at] as number) inside.push(at);
    return [...pathTo(at, this.#parents), ...inside.reverse()];
  }

  /** Returns a cycle from `entry` back to itself within the component. */
  loopAt(entry: number, component: ReadonlySet<number>): number[] {
    const before = new Map<number, number>();
    const queue = [entry];
    for (const from of queue) {
      for (const to of this.#next(from)) {
        if (to === entry) {
          const loop = [entry];
          for (let at = from; at !== entry; at = before.get(at) as number) loop.push(at);
          return [...loop, entry].reverse();
        }
        if (!component.has(to) || before.has(to)) continue;
        before.set(to, from);
        queue.push(to);
      }
    }
    return [];
  }

  /** Returns whether every transition that is enabled throughout the component is also taken within it. */
  isFair(component: readonly number[]): boolean {
    const inside = new Set(component);
    const taken = new Set<number>();
    let possible: Set<number> | undefined;
    for (const from of component) {
      const here = new Set<number>();
      this.#space.fairness(from, (to, obligation) => {
        here.add(obligation);
        if (inside.has(to)) taken.add(obligation);
      });
      possible = possible === undefined ? here : possible.intersection(here);
    }
    return possible?.isSubsetOf(taken) ?? true;
  }

  /** Yields the strongly connected components that contain a cycle, using an iterative form of Tarjan's algorithm. */
  *components(): Iterable<number[]> {
    const index = new Int32Array(this.#space.size).fill(-1);
    const low = new Int32Array(this.#space.size);
    const onStack = new Uint8Array(this.#space.size);
    const stack: number[] = [];
    let next = 0;
    for (const root of this.order) {
      if (index[root] !== -1) continue;
      const calls = [{ state: root, edge: this.#offsets[root] as number }];
      index[root] = low[root] = next++;
      stack.push(root);
      onStack[root] = 1;
      for (let call = calls.at(-1); call !== undefined; call = calls.at(-1)) {
        const { state } = call;
        if (call.edge < (this.#offsets[state + 1] as number)) {
          const to = this.#targets.at(call.edge++);
          if (index[to] === -1) {
            index[to] = low[to] = next++;
            stack.push(to);
            onStack[to] = 1;
            calls.push({ state: to, edge: this.#offsets[to] as number });
          } else if (onStack[to] === 1) {
            low[state] = Math.min(low[state] as number, index[to] as number);
          }
          continue;
        }
        calls.pop();
        const caller = calls.at(-1);
        if (caller !== undefined) low[caller.state] = Math.min(low[caller.state] as number, low[state] as number);
        if (low[state] !== index[state]) continue;
        const component = stack.splice(stack.lastIndexOf(state));
        for (const member of component) onStack[member] = 0;
        if (component.length > 1 || this.#next(state).includes(state)) yield component;
      }
    }
  }

  #lacking(holds: SpaceProperty): Uint8Array {
    const byView: boolean[] = [];
    const lacks = new Uint8Array(this.#space.size);
    for (let state = 0; state < lacks.length; state++) {
      const view = this.#space.viewOf(state);
      byView[view] ??= holds(state) !== true;
      if (byView[view] === true) lacks[state] = 1;
    }
    return lacks;
  }

  /** Visits states in order of total path length, so that the first counterexample found is the shortest. */
  #walk(starts: Uint8Array, lacks: Uint8Array): void {
    const startsAt = new Map<number, number[]>();
    const depths = new Int32Array(starts.length);
    for (let state = 0; state < starts.length; state++) {
      const parent = this.#parents.at(state);
      if (parent !== -1) depths[state] = (depths[parent] as number) + 1;
      if (starts[state] !== 1 || lacks[state] !== 1) continue;
      const depth = depths[state] as number;
      const others = startsAt.get(depth);
      if (others === undefined) startsAt.set(depth, [state]);
      else others.push(state);
    }
    const meet = (state: number, before: number): void => {
      if (this.#before[state] !== OUTSIDE) return;
      this.#before[state] = before;
      this.order.push(state);
    };
    for (let depth = 0, from = 0; from < this.order.length || startsAt.size > 0; depth++) {
      for (const state of startsAt.get(depth) ?? []) meet(state, -1);
      startsAt.delete(depth);
      const end = this.order.length;
      for (; from < end; from++) {
        const state = this.order[from] as number;
        for (const to of this.#next(state)) meet(to, state);
      }
    }
  }

  #next(state: number): number[] {
    const targets: number[] = [];
    const end = this.#offsets[state + 1] as number;
    for (let edge = this.#offsets[state] as number; edge < end; edge++) targets.push(this.#targets.at(edge));
    return targets;
  }
}
