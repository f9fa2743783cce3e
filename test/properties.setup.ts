/**
 * Configures fast-check for every test file. A synchronous property test cannot be interrupted by Vitest's timeout, and
 * shrinking can take hours. This time limit makes it fail with the smallest counterexample found so far.
 */

import * as fc from 'fast-check';

/** Milliseconds. */
const PROPERTY_MAX = 300_000;

fc.configureGlobal({
  seed: Number(process.env['TROUPE_PROPERTY_SEED']),
  numRuns: process.env['TROUPE_LONG'] === 'short' ? 20 : 100,
});
fc.installGlobalPlugin(fc.interruptAfterTimeLimit(PROPERTY_MAX, { failOnInterrupt: true }));

// `scripts/test/resolver.ts` substitutes this module for fast-check.
export * from 'fast-check';
