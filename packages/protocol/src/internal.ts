/** Exports for other Troupe packages. They may change in any release. */

export { isBuiltIn, localPrototypeOf } from './realms.ts';
