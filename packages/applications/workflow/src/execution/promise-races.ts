/**
 * Shows an execution the calls of `Promise.race` and `Promise.any` in its function. A promise cannot find out what it is
 * raced against, so both methods are wrapped while a turn runs. Their results and their timing do not change.
 */

import { rejectionOwner } from '@troupe/service-kit/internal';

export type RaceName = 'race' | 'any';
type Combinator = (this: unknown, members: Iterable<unknown>) => Promise<unknown>;

/** The owner of the code whose races are reported. */
export abstract class RaceOwner {
  abstract readonly isInTurn: boolean;
  /** @param race Calls the native method with the members. */
  abstract onRace(name: RaceName, members: readonly unknown[], race: () => Promise<unknown>): Promise<unknown>;
}

const methods = Promise as unknown as Record<RaceName, Combinator>;
const NAMES: readonly RaceName[] = ['race', 'any'];

/** The number of turns that are running on this thread. */
let turns = 0;
const installed = new Map<RaceName, { readonly original: Combinator; readonly wrapper: Combinator }>();

export function beginReportingRaces(): void {
  if (turns++ > 0) return;
  for (const name of NAMES) {
    const original = methods[name];
    const wrapper = reporting(name, original);
    if (Reflect.set(methods, name, wrapper)) installed.set(name, { original, wrapper });
  }
}

/** Keeps a method that other code has replaced during the turn. */
export function endReportingRaces(): void {
  if (--turns > 0) return;
  for (const [name, { original, wrapper }] of installed)
    if (methods[name] === wrapper) Reflect.set(methods, name, original);
  installed.clear();
}

/** A wrapper that other code has kept beyond its turn only calls the original. */
function reporting(name: RaceName, original: Combinator): Combinator {
  const wrapper: Combinator = new Proxy(original, {
    apply(_original, receiver: unknown, args: [Iterable<unknown>]): Promise<unknown> {
      const owner = rejectionOwner();
      if (!(owner instanceof RaceOwner && owner.isInTurn && installed.get(name)?.wrapper === wrapper))
        return Reflect.apply(original, receiver, args);
      let members: unknown[];
      try {
        members = [...args[0]];
      } catch (error) {
        return Promise.reject(error);
      }
      return owner.onRace(name, members, () => original.call(receiver, members));
    },
  });
  return wrapper;
}
