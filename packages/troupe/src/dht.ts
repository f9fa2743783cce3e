export * from '@troupe/dht/service';
export type {} from './common-types.ts';
