/** For simulations that inject bugs: the core with replaceable decisions. */
export { dhtWith } from '../dht.ts';
export { STAMPS_PER_TICK } from '../entry.ts';
export { RULES, type Rules } from '../rules.ts';
