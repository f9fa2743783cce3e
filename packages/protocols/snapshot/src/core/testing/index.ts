/** For tests only: the rules, so that a test can replace one to inject a bug. */
export { RULES, type SnapshotRules } from '../rules.ts';
