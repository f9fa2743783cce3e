export * from '@troupe/raft/service';
export type {} from './common-types.ts';
