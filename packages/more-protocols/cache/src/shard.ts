/** System snapshots of earlier releases name this module. They restore only if the definition has exactly these handlers. */
import { defineActor } from '@troupe/actors';

/** The former actor of a cache member. A restored one does nothing. */
export const CacheShard = defineActor(import.meta, 'CacheShard', {
  init: () => ({}),
  on: { settings() {}, write() {}, read() {}, revokeLeases() {}, stats() {}, sweep() {} },
});
