/** Draws tiny values for some of Troupe's internal thresholds, so that a short run crosses them. */
import { pickThresholds } from '@troupe/protocol/internal';
import { RandomChooser } from '../choices/random-chooser.ts';
import { SWARM } from '../swarm.ts';
import type { World } from './world.ts';

/**
 * The choices of a run must not depend on which modules have loaded. Thresholds are therefore hashed into groups, and
 * each group is one choice, which the shrinker can turn off.
 */
const GROUPS = 16;
const SALTS = 2 ** 16;
const SHARES = 5;

/** Applies until `restoreThresholds`. Between none and most of the thresholds become tiny. */
export function drawThresholds(world: Pick<World, 'choose'>): void {
  const share = world.choose(`${SWARM}tiny thresholds`, SHARES);
  if (share === 0) return;
  const salt = world.choose('grouping of thresholds', SALTS);
  const isTiny = Array.from(
    { length: GROUPS },
    (_, group) => world.choose(`${SWARM}thresholds ${group}`, SHARES) >= SHARES - share,
  );
  pickThresholds((name, tiny) => {
    const random = new RandomChooser([...name].reduce((hash, char) => (hash * 31 + char.charCodeAt(0)) >>> 0, salt));
    return isTiny[random.choose('group', GROUPS)] ? tiny[random.choose('value', tiny.length)] : undefined;
  });
}

export const restoreThresholds = (): void => pickThresholds(undefined);
