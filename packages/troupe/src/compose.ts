/** Builds protocols from tables of handlers and quorum calls. */

export * from '@troupe/compose/service';
// A table's service has the types of its engine.
export type {} from './broadcast.ts';
export type {} from './common-types.ts';
export type {} from './paxos.ts';
export type {} from './pbft.ts';
