export * from '@troupe/entity';
export type {} from './common-types.ts';
