/** Tarjan's strongly connected components algorithm. It is iterative because a path can be as long as the history. */

import type { Digraph } from './digraph.ts';

export interface Components {
  readonly count: number;
  /**
   * The component of each node. Components are in reverse topological order: edges between them lead to smaller
   * numbers.
   */
  readonly of: Int32Array;
  /** All nodes, grouped by component. Component `c` occupies the indices from `starts[c]` up to `starts[c + 1]`. */
  readonly nodes: Int32Array;
  readonly starts: Int32Array;
}

export function membersOf({ nodes, starts }: Components, component: number): Int32Array {
  return nodes.subarray(starts[component]!, starts[component + 1]!);
}

/** Computes the components using only edges whose kind is in `mask`. */
export function componentsOf({ nodes, offsets, targets, kinds }: Digraph, mask: number): Components {
  const of = new Int32Array(nodes).fill(-1);
  const closed = new Int32Array(nodes);
  const starts = new Int32Array(nodes + 1);
  const indices = new Int32Array(nodes);
  const lowest = new Int32Array(nodes);
  /** The stack of visited nodes that have no component yet. */
  const open = new Int32Array(nodes);
  const path = new Int32Array(nodes);
  const nextEdges = new Int32Array(nodes);
  let count = 0;
  let index = 0;
  let openLength = 0;
  let closedLength = 0;
  let depth = 0;

  function enter(node: number): void {
    indices[node] = lowest[node] = ++index;
    open[openLength++] = node;
    nextEdges[node] = offsets[node]!;
    path[depth++] = node;
  }

  /** Follows the node's remaining edges up to the first unvisited target. Returns that target, or -1. */
  function nextUnvisited(node: number): number {
    for (let edge = nextEdges[node]!, end = offsets[node + 1]!; edge < end; edge++) {
      if ((kinds[edge]! & mask) === 0) continue;
      const target = targets[edge]!;
      if (indices[target] === 0) {
        nextEdges[node] = edge + 1;
        return target;
      }
      if (of[target] === -1 && indices[target]! < lowest[node]!) lowest[node] = indices[target]!;
    }
    return -1;
  }

  function leave(node: number): void {
    if (lowest[node] === indices[node]) {
      let member: number;
      do {
        member = open[--openLength]!;
        of[member] = count;
        closed[closedLength++] = member;
      } while (member !== node);
      starts[++count] = closedLength;
    }
    if (--depth === 0) return;
    const parent = path[depth - 1]!;
    if (lowest[node]! < lowest[parent]!) lowest[parent] = lowest[node]!;
  }

  for (let root = 0; root < nodes; root++) {
    if (indices[root] === 0) enter(root);
    while (depth > 0) {
      const node = path[depth - 1]!;
      const target = nextUnvisited(node);
      if (target >= 0) enter(target);
      else leave(node);
    }
  }
  return { count, of, nodes: closed, starts: starts.subarray(0, count + 1) };
}
