/** What Troupe's services on entities need besides the public API: `@troupe/entity/extension`. */

export { defineEntityIn } from './define-entity.ts';
export {
  abandonBackground,
  activationOf,
  hasOutboxRoom,
  messageRetries,
  serviceOf,
  tellReliably,
} from './handler-access.ts';
export type { Namespace } from './namespaces.ts';
export type { Description } from './protocol.ts';
export { Revocable } from './revocable.ts';
export { decodeOn, describeNamespace, EntityServiceHandle, isStopping, kernelOf } from './service-handle.ts';
export { startNamespace } from './start.ts';
export { memoryStore } from './store/memory-store.ts';
export { encodeValue } from './values.ts';
