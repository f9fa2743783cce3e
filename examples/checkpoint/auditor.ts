/** Takes checkpoints of its own system, from any node. */

import { defineActor } from 'troupe';
import { encodeSnapshot } from 'troupe/snapshot';

export const Auditor = defineActor(import.meta, 'Auditor', {
  init: () => ({}),
  on: {
    async checkpoint(_state, _: undefined, ctx) {
      return encodeSnapshot(await ctx.snapshot({ timeout: 3_000 }));
    },
  },
});
