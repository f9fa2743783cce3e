export * from '@troupe/postgres';
export type {} from './common-types.ts';
