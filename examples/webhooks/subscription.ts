/** A customer's subscription, and the workflow that verifies its URL before any event is sent there. */
import { randomUUID } from 'node:crypto';
import { defineEntity, type EntityContext } from 'troupe/entity';
import * as queue from 'troupe/queue';
import { beginWorkflow, defineWorkflow } from 'troupe/workflow';
import { Deliveries, type Delivery } from './deliveries.ts';

export type Status = 'unknown' | 'verifying' | 'active';
export type Target = Pick<Delivery, 'url' | 'secret'>;

export const Subscription = defineEntity(import.meta, 'Subscription', {
  init: () => ({ status: 'unknown' as Status, url: '', secret: '' }),
  on: {
    /** A new URL starts a verification. Repeating the call returns the current status. */
    configure(state, { url, secret }: Target, ctx): Status {
      if (url !== state.url) state.status = verify(ctx, url);
      Object.assign(state, { url, secret });
      return state.status;
    },
    activate(state, verifiedUrl: string): void {
      if (verifiedUrl === state.url) state.status = 'active';
    },
    /** Returns whether the event was accepted. An event that is published again is queued only once. */
    publish({ status, url, secret }, event: Delivery['event'], ctx): boolean {
      if (status !== 'active') return false;
      const delivery = { subscription: ctx.key, url, secret, event };
      queue.enqueue(ctx, Deliveries, delivery, { deduplicationId: `${ctx.key}/${event.id}` });
      return true;
    },
  },
});

export function verify(ctx: EntityContext, url: string): Status {
  beginWorkflow(ctx, Verification, { subscription: ctx.key, url }, { id: randomUUID() });
  return 'verifying';
}

type Request = { readonly subscription: string; readonly url: string };

export const Verification = defineWorkflow(
  import.meta,
  'Verification',
  async (flow, { subscription, url }: Request): Promise<void> => {
    const retry = { attempts: 20, backoff: { min: 200, max: 5_000 } };
    await flow.step('challenge', ({ signal }) => challenge(url, signal), { timeout: 2_000, retry });
    await flow.step('activate', ({ ctx }) => ctx.entity(Subscription, subscription).ask.activate(url), { retry });
  },
);

/** The receiver shows that it expects webhooks by echoing a random value. */
async function challenge(url: string, signal: AbortSignal): Promise<void> {
  const value = randomUUID();
  const response = await fetch(url, { headers: { challenge: value }, signal });
  if ((await response.text()) !== value) throw new Error(`${url} did not echo the challenge.`);
}
