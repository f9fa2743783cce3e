/** A module that is not loaded until a test asks for it. */

import { defineActor } from '@troupe/actors';

export const Late = defineActor(import.meta, 'Late', { init: () => ({}), on: { ping: () => 'pong' } });
