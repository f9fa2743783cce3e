/** Maps a seed to a chooser. */
import type { Chooser } from '../choices/chooser.ts';
import { PriorityChooser } from '../choices/priority-chooser.ts';
import { RandomChooser } from '../choices/random-chooser.ts';

/**
 * The names of the search strategies. `random` uses `RandomChooser`, `priority` uses `PriorityChooser`, and `mixed`
 * uses `priority` for every fourth seed and `random` for the rest.
 */
export const STRATEGIES = ['mixed', 'random', 'priority'] as const;
/** How a seed is turned into choices. See `STRATEGIES`. */
export type Strategy = (typeof STRATEGIES)[number];

const PRIORITY_EVERY = 4;

export function chooserOf(seed: number, strategy: Strategy): Chooser {
  const byPriority = strategy === 'priority' || (strategy === 'mixed' && seed % PRIORITY_EVERY === PRIORITY_EVERY - 1);
  return byPriority ? new PriorityChooser(seed) : new RandomChooser(seed);
}
