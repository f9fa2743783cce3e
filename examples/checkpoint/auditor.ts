/** Takes checkpoints of its own system, from any node. */

import { defineActor } from 'troupe';
import { encodeSnapshot } from 'troupe/snapshot';

export const Auditor = defineActor(import.meta, 'Auditor', {
  init: () => ({}),
  // The snapshot shows this actor in the middle of its handler. After a restore, it has nothing left to do.
  resume() {},
  on: {
    async checkpoint(_state, _: undefined, ctx) {
      return encodeSnapshot(await ctx.snapshot({ timeout: 3_000 }));
    },
  },
});
