export { DEFAULT_NAMES } from './namespaces.ts';
export { RULES } from './rules.ts';
export { type Part, RUNTIME_OPTIONS, startRuntime } from './service/runtime.ts';
export { entityPart } from './service/start.ts';
