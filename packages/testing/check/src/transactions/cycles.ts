/**
 * Finds short cycles in a dependency graph, at most one of each class per strongly connected component.
 *
 * - G0: only ww edges.
 * - G1c: ww and wr edges.
 * - G-single: exactly one rw edge.
 * - G-nonadjacent: several rw edges, no two adjacent. Snapshot isolation forbids these too (Fekete et al. 2005).
 * - G2: any cycle with rw edges. Reported only if the previous two classes, which imply it, are absent.
 */

import { type Components, componentsOf, membersOf } from '../graph/components.ts';
import { type Digraph, DigraphBuilder } from '../graph/digraph.ts';
import { Reachability } from '../graph/reachability.ts';
import { PathFinder } from '../graph/shortest-path.ts';
import { RW, WR, WW } from './dependencies.ts';
import type { CycleClass } from './isolation-level.ts';

/** The number of starting edges per component from which to search for the shortest cycle. */
const EDGES_TRIED_MAX = 256;

/** Further cycles of the same class are omitted, because they rule out no additional level. */
const CYCLES_PER_CLASS_MAX = 32;

export interface Cycle {
  readonly class: CycleClass;
  /** Edge numbers, in order around the cycle. */
  readonly edges: readonly number[];
}

/** @param order A mask of PROCESS and REALTIME edges to follow in addition to data dependencies, or 0. */
export function findCycles(graph: Digraph, order: number): Cycle[] {
  const search = new CycleSearch(graph, order);
  return [
    ...search.dependencyCycles('G0', WW),
    ...search.dependencyCycles('G1c', WR),
    ...search.antiDependencyCycles(),
  ];
}

class CycleSearch {
  readonly #graph: Digraph;
  readonly #order: number;
  readonly #finder: PathFinder;

  constructor(graph: Digraph, order: number) {
    this.#graph = graph;
    this.#order = order;
    this.#finder = new PathFinder(graph);
  }

  dependencyCycles(name: 'G0' | 'G1c', through: number): Cycle[] {
    const mask = WW | through | this.#order;
    const components = componentsOf(this.#graph, mask);
    const seeds = seedsByComponent(this.#graph, components, through).slice(0, CYCLES_PER_CLASS_MAX);
    return seeds.map((edges) => ({
      class: name,
      edges: shortestThrough(this.#graph, this.#finder, edges, mask, components)!,
    }));
  }

  /** Every anti-dependency inside a strongly connected component lies on a cycle. */
  antiDependencyCycles(): Cycle[] {
    const components = componentsOf(this.#graph, WW | WR | RW | this.#order);
    const mask = WW | WR | this.#order;
    const groups = seedsByComponent(this.#graph, components, RW);
    if (groups.length === 0) return [];
    const reachability = new Reachability(this.#graph, mask);
    const found: Record<'G-single' | 'G-nonadjacent' | 'G2', Cycle[]> = { 'G-single': [], 'G-nonadjacent': [], G2: [] };
    for (const seeds of groups) {
      const closing = reachability.closing(seeds, components, EDGES_TRIED_MAX);
      const cycle =
        closing.length > 0
          ? ({
              class: 'G-single',
              edges: shortestThrough(this.#graph, this.#finder, closing, mask, components)!,
            } as const)
          : this.#severalAntiDependencies(seeds, components);
      if (found[cycle.class].length < CYCLES_PER_CLASS_MAX) found[cycle.class].push(cycle);
      if (found['G-single'].length === CYCLES_PER_CLASS_MAX) break;
    }
    return Object.values(found).flat();
  }

  #severalAntiDependencies(seeds: readonly number[], components: Components) {
    const apart = nonadjacentCycle(this.#graph, seeds, WW | WR | this.#order, components);
    if (apart !== undefined) return { class: 'G-nonadjacent', edges: apart } as const;
    const mask = WW | WR | RW | this.#order;
    return { class: 'G2', edges: shortestThrough(this.#graph, this.#finder, seeds, mask, components)! } as const;
  }
}

/** Groups by component the edges in `mask` that stay within one component. */
function seedsByComponent(graph: Digraph, components: Components, mask: number): number[][] {
  const seeds = new Map<number, number[]>();
  for (let edge = 0; edge < graph.edges; edge++) {
    if ((graph.kinds[edge]! & mask) === 0) continue;
    const component = components.of[graph.sources[edge]!]!;
    if (component !== components.of[graph.targets[edge]!]) continue;
    seeds.getOrInsertComputed(component, () => []).push(edge);
  }
  return [...seeds.values()];
}

function shortestThrough(
  { sources, targets }: Digraph,
  finder: PathFinder,
  seeds: readonly number[],
  mask: number,
  { of }: Components,
): number[] | undefined {
  let shortest: number[] | undefined;
  for (const seed of seeds.slice(0, EDGES_TRIED_MAX)) {
    const roomLeft = shortest === undefined ? Number.POSITIVE_INFINITY : shortest.length - 2;
    if (roomLeft < 1) break;
    const back = finder.find(targets[seed]!, sources[seed]!, mask, of, roomLeft);
    if (back !== undefined) shortest = [seed, ...back];
  }
  return shortest;
}

/**
 * Finds a cycle with no two adjacent anti-dependencies. It searches a graph with two nodes per transaction: one entered
 * by a dependency and one by an anti-dependency. Only dependencies leave the second node.
 */
function nonadjacentCycle(
  { offsets, sources, targets, kinds }: Digraph,
  seeds: readonly number[],
  dependencies: number,
  components: Components,
): number[] | undefined {
  const members = membersOf(components, components.of[sources[seeds[0]!]!]!);
  const local = new Map<number, number>();
  for (const node of members) local.set(node, local.size);
  const size = members.length;
  const doubled = new DigraphBuilder(size * 2);
  for (const [node, from] of local) {
    for (let edge = offsets[node]!; edge < offsets[node + 1]!; edge++) {
      const to = local.get(targets[edge]!);
      if (to === undefined) continue;
      if (kinds[edge] === RW) doubled.add(from, to + size, RW, edge);
      else if ((kinds[edge]! & dependencies) !== 0) {
        doubled.add(from, to, WW, edge);
        doubled.add(from + size, to, WW, edge);
      }
    }
  }
  const built = doubled.build();
  const inner = componentsOf(built, WW | RW);
  const [first] = seedsByComponent(built, inner, RW);
  if (first === undefined) return undefined;
  return shortestThrough(built, new PathFinder(built), first, WW | RW, inner)!.map((edge) => built.labels[edge]!);
}
