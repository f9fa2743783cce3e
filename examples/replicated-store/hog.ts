import { defineActor } from 'troupe';

/** Blocks its thread until the watchdog terminates it. */
export const Hog = defineActor(import.meta, 'Hog', {
  init: () => ({}),
  on: {
    hang() {
      for (;;);
    },
  },
});
