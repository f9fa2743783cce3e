/** Reconstructs paths through the state space and describes them. */
import type { IntList } from './int-list.ts';
import type { Trace } from './report.ts';
import type { StateSpace } from './state-space.ts';

export function traceAlong(space: StateSpace, path: readonly number[]): Trace {
  const [first] = path;
  const steps = path.slice(1).map((to, index) => space.describe(path[index] as number, to));
  return { start: first === undefined ? '' : space.describeStart(first), steps };
}

/** Returns the states on a shortest path from an initial state to `state`. */
export function pathTo(state: number, parents: IntList): number[] {
  const path: number[] = [];
  for (let at = state; at !== -1; at = parents.at(at)) path.push(at);
  return path.reverse();
}
