export * from '@troupe/pbft/service';
export type {} from './common-types.ts';
