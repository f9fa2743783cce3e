export * from '@troupe/workflow';
export type {} from './common-types.ts';
