import type { CoreShape } from '@troupe/protocol';
import type { Simulation } from './simulation.ts';

/** Returns the part of a node's state that reports and diagrams show. */
export function shownState<S extends CoreShape>(
  { showState }: Pick<Simulation<S>, 'showState'>,
  state: S['State'],
): unknown {
  try {
    return showState?.(state) ?? state;
  } catch {
    // A simulation that was spread may have another core.
    return state;
  }
}
