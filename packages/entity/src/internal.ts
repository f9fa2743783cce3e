export { epochOf, throwIfAborted } from './activation/handler-access.ts';
export { isTroupeFailure } from './delivery/blame.ts';
export { DEFAULT_NAMES, NAMESPACES, qualified } from './namespaces.ts';
export { routerFor } from './routing/router.ts';
export { RULES } from './rules.ts';
export { type Part, RUNTIME_OPTIONS, startRuntime } from './service/runtime.ts';
export { readStates } from './service/saved-states.ts';
export { tellInTransaction, untilRelayed } from './service/staged-messages.ts';
export { entityPart } from './service/start.ts';
