/**
 * Runs before every test file. A property runs in one turn of the event loop, where vitest's time limit can't end it, and to shrink
 * a large counterexample may take hours: so it has a limit of its own, after which it fails with the smallest one so far.
 */

import fc from 'fast-check';

/** Milliseconds. */
const PROPERTY_MAX = 300_000;

fc.configureGlobal({ seed: Number(process.env['TROUPE_PROPERTY_SEED']) });
fc.installGlobalPlugin(fc.interruptAfterTimeLimit(PROPERTY_MAX, { failOnInterrupt: true }));
