/** For simulations: the core with replaceable decisions, and read access to a member's entries. */
export { dhtWith } from '../dht.ts';
export { mergeEntries, STAMPS_PER_TICK, valuesOf } from '../entry.ts';
export { getEntry } from '../merkle-store.ts';
export { RULES, type Rules } from '../rules.ts';
