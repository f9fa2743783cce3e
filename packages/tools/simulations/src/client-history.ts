/** @deprecated Import `@troupe/sim/history`. */
export * from '@troupe/sim/history';
