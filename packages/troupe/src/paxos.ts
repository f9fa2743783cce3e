export * from '@troupe/paxos/service';
export type {} from './common-types.ts';
