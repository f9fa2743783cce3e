export * from '@troupe/commit/transactions';
export type {} from './common-types.ts';
