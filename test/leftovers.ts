import type { System } from 'troupe';

/** Lets a test dispose a system in which it leaves tells stashed or stuck on purpose, without waiting for them. */
export function withLeftovers<S extends System>(system: S): S {
  system[Symbol.asyncDispose] = () => system.close({ discard: true });
  return system;
}
