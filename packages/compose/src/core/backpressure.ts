/** When a member takes no further work, because it or a protocol that uses it runs too many generators. */
import type { Step } from './state.ts';

/** A member rejects requests, and calls that would start a generator, while it runs this many generators. */
export const TASKS_MAX = 16_384;

/** The port of a part has this property. */
export interface Upstream {
  /** Whether the part's indications would start generators in a member that runs too many. */
  readonly isUserFull: boolean;
}

export const isUserFull = ({ out }: Step): boolean => (out as Partial<Upstream>).isUserFull === true;
