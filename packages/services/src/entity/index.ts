export type { DueEntity, EntityChange, EntityId, EntityStore } from './store/entity-store.ts';
export { ENTITY_STORE_ERRORS } from './store/errors.ts';
export { type EntityStoreOption, openStore as openEntityStore } from './store/open-store.ts';
export type { PostgresStoreOptions } from './store/postgres-store.ts';
export type { RaftStoreOptions } from './store/raft-store.ts';
