export { allowInspector, type Inspector, inspect } from './inspect.ts';
export type { AccessOptions, InspectOptions, RedactSubject } from './options.ts';
