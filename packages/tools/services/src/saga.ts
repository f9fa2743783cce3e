/** @deprecated Import `@troupe/saga/service`. */
export * from '@troupe/saga/service';
