/** @deprecated Import `@troupe/cache`. */
export * from '@troupe/cache';
