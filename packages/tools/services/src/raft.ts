/** @deprecated Import `@troupe/raft/service`. */
export * from '@troupe/raft/service';
