import { Cell } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';

/**
 * Yields the node's actors, except the root. Actors may start and stop during the iteration, and all that remain are
 * yielded.
 */
export function* actorsOf(kernel: Kernel): Generator<Cell, undefined, undefined> {
  const levels = [kernel.guests.back()];
  const ofRoot = kernel.root.cell?.cold?.children;
  if (ofRoot !== undefined) levels.push(ofRoot.back());
  for (let level = levels.at(-1); level !== undefined; level = levels.at(-1)) {
    const { value: child } = level.next();
    if (child === undefined) levels.pop();
    else if (child instanceof Cell) {
      const { cold } = child;
      if (cold?.children !== undefined) levels.push(cold.children.back());
      yield child;
    }
  }
}
