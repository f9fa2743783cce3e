/**
 * A name that only `upon` has defines a handler. If it was meant for another handler or a part, its generator would never
 * run, and calls would be answered without it. Such a name is rejected if it could have either meaning.
 */
import { TroupeError } from '@troupe/protocol';
import { has } from './handlers.ts';
import type { Program } from './state.ts';

/** Names of at least these lengths may differ by one, and by two, typing errors. Shorter ones are often alike, as `get` and `set`. */
const LENGTHS_OF_TYPOS = [4, 8] as const;

/**
 * Rejects a name in `upon` that no other generator mentions, and that resembles a declared name without a generator.
 *
 * @param declared the names of the handlers and the parts
 * @throws TROUPE_DEFINITION_INVALID
 */
export function rejectMisspelledNames({ upon = {}, on, start, timers }: Program, declared: readonly string[]): void {
  const free = declared.filter((name) => !has(upon, name));
  const generators = [start, ...Object.values(on), ...Object.values(timers).map(({ run }) => run)];
  for (const name of Object.keys(upon)) {
    const meant = declared.includes(name) ? undefined : free.find((other) => isAlike(name, other));
    if (meant === undefined) continue;
    const others = Object.entries(upon).flatMap(([key, generator]) => (key === name ? [] : [generator]));
    if (new RegExp(`(?<![\\w$])${RegExp.escape(name)}(?![\\w$])`).test([...generators, ...others].join())) continue;
    throw new TroupeError(
      'TROUPE_DEFINITION_INVALID',
      `No generator of the protocol mentions '${name}' in 'upon', and that name resembles '${meant}'. Correct the name. If it is a handler of its own, also declare it in 'reads', as '${name}() {}'.`,
    );
  }
}

function isAlike(a: string, b: string): boolean {
  const typos = LENGTHS_OF_TYPOS.filter((length) => Math.max(a.length, b.length) >= length).length;
  return isWithin(a.toLowerCase(), b.toLowerCase(), typos);
}

/** A typing error adds, omits or replaces a character, or swaps two neighbours. */
function isWithin(a: string, b: string, typos: number): boolean {
  if (a === b) return true;
  if (a[0] === b[0]) return isWithin(a.slice(1), b.slice(1), typos);
  if (typos === 0) return false;
  const matchesAfter = (ofA: number, ofB: number): boolean => isWithin(a.slice(ofA), b.slice(ofB), typos - 1);
  const isSwap = a[0] === b[1] && a[1] === b[0];
  return matchesAfter(1, 0) || matchesAfter(0, 1) || matchesAfter(1, 1) || (isSwap && matchesAfter(2, 2));
}
