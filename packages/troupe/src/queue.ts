export * from '@troupe/queue';
export type {} from './common-types.ts';
