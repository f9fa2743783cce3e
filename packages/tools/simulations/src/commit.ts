/** @deprecated Import `@troupe/commit/sim`. */
export * from '@troupe/commit/sim';
export { default } from '@troupe/commit/sim';
