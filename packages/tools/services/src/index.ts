/** @deprecated Import each service from its own package, such as `@troupe/raft/service`. */
export * as cache from './cache.ts';
export * as dht from './dht.ts';
export * as ids from './ids.ts';
export * as membership from './membership.ts';
export * as pbft from './pbft.ts';
export * as raft from './raft.ts';
export * as snapshot from './snapshot.ts';
