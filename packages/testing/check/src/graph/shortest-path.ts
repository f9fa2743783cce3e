/** Finds shortest paths by breadth-first search, reusing its arrays between searches. */

import { componentsOf } from './components.ts';
import type { Digraph } from './digraph.ts';

export class PathFinder {
  readonly #graph: Digraph;
  readonly #arrivals: Int32Array;
  readonly #seen: Int32Array;
  readonly #queue: Int32Array;
  #search = 0;

  constructor(graph: Digraph) {
    this.#graph = graph;
    this.#arrivals = new Int32Array(graph.nodes);
    this.#seen = new Int32Array(graph.nodes);
    this.#queue = new Int32Array(graph.nodes);
  }

  /**
   * Returns the edges of a shortest path that uses only edges in `mask`, stays in the component of `from`, and has at
   * most `edgesMax` edges. Returns undefined if there is no such path.
   */
  find(from: number, to: number, mask: number, component: Int32Array, edgesMax: number): number[] | undefined {
    const { offsets, targets, kinds } = this.#graph;
    const search = ++this.#search;
    const queue = this.#queue;
    const ownComponent = component[from];
    this.#seen[from] = search;
    queue[0] = from;
    let length = 1;
    let levelEnd = 1;
    let level = 0;
    for (let at = 0; at < length; at++) {
      if (at === levelEnd) {
        level++;
        levelEnd = length;
      }
      if (level >= edgesMax) return undefined;
      const node = queue[at]!;
      for (let edge = offsets[node]!; edge < offsets[node + 1]!; edge++) {
        if ((kinds[edge]! & mask) === 0) continue;
        const target = targets[edge]!;
        if (this.#seen[target] === search || component[target] !== ownComponent) continue;
        this.#seen[target] = search;
        this.#arrivals[target] = edge;
        if (target === to) return this.#pathTo(from, to);
        queue[length++] = target;
      }
    }
    return undefined;
  }

  #pathTo(from: number, to: number): number[] {
    const path: number[] = [];
    for (let node = to; node !== from; node = this.#graph.sources[path.at(-1)!]!) path.push(this.#arrivals[node]!);
    return path.reverse();
  }
}

/**
 * Returns the edges of a short cycle, or undefined if there is none. `mask` must cover every edge kind in the graph.
 */
export function anyCycle(graph: Digraph, mask: number): number[] | undefined {
  const { sources, targets, nodes } = graph;
  const { of } = componentsOf(graph, mask);
  const edge = sources.findIndex((from, at) => of[from] === of[targets[at]!]);
  if (edge === -1) return undefined;
  return [edge, ...new PathFinder(graph).find(targets[edge]!, sources[edge]!, mask, of, nodes)!];
}
