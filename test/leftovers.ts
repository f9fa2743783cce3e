import type { System } from 'troupe';

/** Lets a test dispose a system in which it leaves tells stashed or stuck on purpose. Other errors still reject. */
export function withLeftovers<S extends System>(system: S): S {
  const dispose = system[Symbol.asyncDispose].bind(system);
  system[Symbol.asyncDispose] = () =>
    dispose().catch((error) => {
      if (error?.code !== 'TROUPE_MESSAGES_DISCARDED') throw error;
    });
  return system;
}
