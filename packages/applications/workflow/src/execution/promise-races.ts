/**
 * Shows an execution the calls of `Promise.race` and `Promise.any` in its function. A promise cannot find out what it is
 * raced against, so both methods are wrapped while a turn runs. Their results and their timing do not change.
 */

import { rejectionOwner } from '@troupe/service-kit/internal';

export type RaceName = 'race' | 'any';
type Combinator = (this: unknown, members: Iterable<unknown>) => Promise<unknown>;

/** The owner of the code whose races are reported. */
export abstract class RaceOwner {
  /** @param race Calls the native method with the members. */
  abstract onRace(name: RaceName, members: readonly unknown[], race: () => Promise<unknown>): Promise<unknown>;
}

const methods = Promise as unknown as Record<RaceName, Combinator>;
const NAMES: readonly RaceName[] = ['race', 'any'];

/** The number of turns that are running on this thread. */
let turns = 0;
let originals: Combinator[] = [];

export function beginReportingRaces(): void {
  if (turns++ > 0) return;
  originals = NAMES.map((name) => methods[name]);
  for (const name of NAMES) Reflect.set(methods, name, reporting(name, methods[name]));
}

export function endReportingRaces(): void {
  if (--turns === 0) for (const [index, name] of NAMES.entries()) Reflect.set(methods, name, originals[index]);
}

function reporting(name: RaceName, original: Combinator): Combinator {
  return function (iterable) {
    const owner = rejectionOwner();
    if (!(owner instanceof RaceOwner && Symbol.iterator in Object(iterable))) return original.call(this, iterable);
    const members = [...iterable];
    return owner.onRace(name, members, () => original.call(this, members));
  };
}
