/** @deprecated Import `@troupe/lock/service`. */
export * from '@troupe/lock/service';
