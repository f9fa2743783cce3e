/** @deprecated Import `@troupe/paxos/service`. */
export * from '@troupe/paxos/service';
