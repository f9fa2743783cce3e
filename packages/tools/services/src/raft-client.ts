/** @deprecated Import `@troupe/raft/client`. */
export * from '@troupe/raft/client';
