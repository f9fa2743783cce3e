/** Every service as a namespace. Import a subpath, such as `@troupe/services/raft`, to load only one. */
export * as cache from './cache/index.ts';
export * as dht from './dht/index.ts';
export * as ids from './ids/index.ts';
export * as membership from './membership/index.ts';
export * as pbft from './pbft/index.ts';
export * as raft from './raft/index.ts';
export * as snapshot from './snapshot/index.ts';
