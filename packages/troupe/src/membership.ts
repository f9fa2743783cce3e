export * from '@troupe/membership/service';
export type {} from './common-types.ts';
