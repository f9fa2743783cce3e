export * from '@troupe/saga/service';
export type {} from './common-types.ts';
