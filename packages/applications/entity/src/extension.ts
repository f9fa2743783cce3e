/** What Troupe's services on entities need besides the public API: `@troupe/entity/extension`. */

export {
  abandonBackground,
  activationOf,
  hasOutboxRoom,
  messageRetries,
  serviceOf,
  tellReliably,
} from './activation/handler-access.ts';
export { Revocable } from './activation/revocable.ts';
export { encodeValue } from './data/values.ts';
export { defineEntityIn } from './definition/define-entity.ts';
export type { Namespace } from './namespaces.ts';
export type { Description } from './routing/protocol.ts';
export { decodeOn, describeNamespace, EntityServiceHandle, isStopping, kernelOf } from './service/service-handle.ts';
export { startNamespace } from './service/start.ts';
export { memoryStore } from './store/memory-store.ts';
export type { SqlTransaction } from './store/postgres-staging.ts';
