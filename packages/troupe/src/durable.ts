export * from '@troupe/durable';
export type {} from './common-types.ts';
