/** For simulations that inject bugs: the core with replaceable decisions. */

export { STAMPS_PER_TICK } from '../data/entry.ts';
export { dhtWith } from '../member/dht.ts';
export { RULES, type Rules } from '../state/rules.ts';
