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
const WRAPPED = (['race', 'any'] as const).map((name) => {
  const native = methods[name];
  const wrapper: Combinator = function (iterable) {
    const owner = rejectionOwner();
    if (!(owner instanceof RaceOwner && Symbol.iterator in Object(iterable))) return native.call(this, iterable);
    const members = [...iterable];
    return owner.onRace(name, members, () => native.call(this, members));
  };
  return { name, native, wrapper };
});

/** The number of turns that are running on this thread. */
let turns = 0;

export function beginReportingRaces(): void {
  if (turns++ === 0) for (const { name, wrapper } of WRAPPED) Reflect.set(methods, name, wrapper);
}

export function endReportingRaces(): void {
  if (--turns === 0) for (const { name, native } of WRAPPED) Reflect.set(methods, name, native);
}
