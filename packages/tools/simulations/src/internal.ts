/** Exports for tests. They may change in any release. */

export { slowRelay } from './slow-relay.ts';
