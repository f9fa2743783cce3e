/** @deprecated Import `@troupe/pbft/service`. */
export * from '@troupe/pbft/service';
