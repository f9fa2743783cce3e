/** @deprecated Import `@troupe/membership/service`. */
export * from '@troupe/membership/service';
