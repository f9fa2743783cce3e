export * from '@troupe/nats';
export type {} from './common-types.ts';
