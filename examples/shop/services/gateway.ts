/** A payment gateway. One runs on each node, registers itself, and follows the configured payment limit. */
import { defineActor, Refusal } from 'troupe';
import { PAYMENT_LIMIT, watchConfig } from './config.ts';
import { HEARTBEAT_MILLISECONDS, type RegistryRef, sendHeartbeat } from './registry.ts';

/** How a test card behaves. The bank fails once for a `flaky` card, and always for a `broken` one. */
export type Card = 'good' | 'declined' | 'flaky' | 'broken';

export const Gateway = defineActor(import.meta, 'Gateway', {
  init: (registry: RegistryRef) => ({ registry, limit: 0 }),
  hooks: {
    async started(state, ctx) {
      state.limit = (await watchConfig(ctx, PAYMENT_LIMIT, 'setLimit')) as number;
      sendHeartbeat(state.registry, 'gateway', ctx);
      ctx.every(HEARTBEAT_MILLISECONDS, 'heartbeat');
    },
  },
  on: {
    /** Returns the reason why the payment is declined, or null. */
    authorize({ limit }, { card, cents, attempt }: { card: Card; cents: number; attempt: number }): string | null {
      if (card === 'broken' || (card === 'flaky' && attempt === 1)) throw new Refusal('bank unavailable');
      if (card === 'declined') return 'card declined';
      return cents > limit ? 'over the payment limit' : null;
    },
    setLimit(state, limit: number) {
      state.limit = limit;
    },
    heartbeat: ({ registry }, _none: undefined, ctx) => sendHeartbeat(registry, 'gateway', ctx),
  },
});
