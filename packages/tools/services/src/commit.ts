/** @deprecated Import `@troupe/commit/service`. */
export * from '@troupe/commit/service';
