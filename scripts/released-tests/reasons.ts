import type { Reasons } from './compare.ts';

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {};
