/** @deprecated Import `@troupe/snapshot/sim`. */
export * from '@troupe/snapshot/sim';
export { default } from '@troupe/snapshot/sim';
