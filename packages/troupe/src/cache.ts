export * from '@troupe/cache';
export type {} from './common-types.ts';
