export * from '@troupe/lock/service';
export type {} from './common-types.ts';
