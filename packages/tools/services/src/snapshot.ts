/** @deprecated Import `@troupe/snapshot/service`. */
export * from '@troupe/snapshot/service';
