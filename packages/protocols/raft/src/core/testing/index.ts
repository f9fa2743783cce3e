/** The core with replaceable safety rules, for injecting bugs in tests. */
export { raftWith } from '../raft.ts';
export { RULES, type Rules } from '../rules.ts';
