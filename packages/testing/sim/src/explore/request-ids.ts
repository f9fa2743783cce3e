/**
 * The ids of the explorer's requests. They are numbers, as on every other host. Symmetry reduction must rename them with
 * their node, so they come from a range that a small model does not otherwise use.
 */
const FIRST = 7_391_000_000;
const PER_NODE = 100;

/** Returns the id of a node's request. Both arguments count from 0. */
export const requestIdOf = (node: number, position: number): number => FIRST + PER_NODE * (node + 1) + position;

/** Returns the text of every request id, with that of the id at the node's new index. */
export function* renamedRequestIds(targets: readonly number[]): Generator<[string, string]> {
  for (const [node, target] of targets.entries())
    for (let position = 0; position < PER_NODE && node !== target; position++)
      yield [`${requestIdOf(node, position)}`, `${requestIdOf(target, position)}`];
}

/** Renames a number if it is a request id. */
export const renameRequestId = (value: number, names: ReadonlyMap<string, string>): number =>
  value > FIRST ? Number(names.get(`${value}`) ?? value) : value;
