/** The Multi-Paxos core with replaceable rules, for injecting bugs in tests. */
export { multiPaxosWith } from '../multi/multi-paxos.ts';
export { RULES, type Rules } from '../multi/rules.ts';
