/**
 * The `clock` option. A clock is chosen by name and options, because functions cannot be sent to the nodes' threads.
 */

import {
  type BoundedOptions,
  type BoundedStamp,
  boundedClock,
  type HybridOptions,
  type HybridStamp,
  hybridLogicalClock,
  type PhysicalStamp,
  physicalClock,
} from '@troupe/clocks';
import { mustBeObject, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import { actorError } from '../errors.ts';
import { CountTimes, LamportTimes, PhysicalTimes, type Reading, type SystemClock } from './system-clock.ts';

/** The kinds of clock that can timestamp a system's messages. See `@troupe/clocks`. */
export type ClockKind = 'lamport' | 'vector' | 'matrix' | 'hybrid' | 'physical' | 'bounded';

/** A clock kind, optionally with its options. One tick is one millisecond of the host's monotonic clock. */
export type ClockOption =
  | ClockKind
  | { readonly kind: 'lamport' | 'vector' | 'matrix' | 'physical' }
  | ({ readonly kind: 'hybrid' } & Partial<HybridOptions>)
  | ({ readonly kind: 'bounded' } & Partial<BoundedOptions>);

interface ClockEntry {
  readonly options: readonly string[];
  make(options: object, self: number, names: readonly string[]): SystemClock;
}

const HYBRID: Reading<HybridStamp> = {
  numbers: ['l', 'c'],
  of: (times, node) => ({ l: times[1] as number, c: times[2] as number, node }),
};
const PHYSICAL: Reading<PhysicalStamp> = {
  numbers: ['at'],
  of: (times, node) => ({ at: times[1] as number, node }),
};
const BOUNDED: Reading<BoundedStamp> = {
  numbers: ['earliest', 'latest'],
  of: (times, node) => ({ earliest: times[1] as number, latest: times[2] as number, node }),
};

const CLOCKS: { readonly [K in ClockKind]: ClockEntry } = {
  lamport: { options: [], make: (_, _self, names) => new LamportTimes(names) },
  vector: { options: [], make: (_, self, names) => new CountTimes(self, names, false) },
  matrix: { options: [], make: (_, self, names) => new CountTimes(self, names, true) },
  hybrid: {
    options: ['offsetTicksMax'],
    make: (options, self, names) => new PhysicalTimes(hybridLogicalClock(options), HYBRID, self, names, true),
  },
  physical: {
    options: [],
    make: (_, self, names) => new PhysicalTimes(physicalClock, PHYSICAL, self, names, false),
  },
  bounded: {
    options: ['driftPerMillionMax', 'uncertaintyTicks'],
    // All nodes read the same physical clock, so there is no drift and no need to synchronize.
    make: (options, self, names) =>
      new PhysicalTimes(boundedClock({ driftPerMillionMax: 0, ...options }), BOUNDED, self, names, false),
  },
};

/** Creates the clock of node `self`. @throws TROUPE_OPTION_INVALID */
export function systemClock(option: ClockOption, self: number, names: readonly string[]): SystemClock {
  if (typeof option !== 'string') mustBeObject('clock', option);
  const { kind, ...options } = typeof option === 'string' ? { kind: option } : option;
  if (typeof kind !== 'string' || !Object.hasOwn(CLOCKS, kind))
    throw optionInvalid('clock', `one of ${Object.keys(CLOCKS).join(', ')}, or an object with such a kind`, kind);
  const { options: known, make } = CLOCKS[kind];
  mustHaveOnly(`the ${kind} clock`, options, known);
  try {
    return make(options, self, names);
  } catch (error) {
    throw actorError('TROUPE_OPTION_INVALID', (error as Error).message, { option: 'clock' }, error);
  }
}

export const kindOf = (option: ClockOption | undefined): ClockKind | undefined =>
  typeof option === 'object' ? option.kind : option;
