/** The second version. It migrates the subscription's state, and adds a handler and a workflow that ping the customer. */
import { defineEntity } from 'troupe/entity';
import * as queue from 'troupe/queue';
import { beginWorkflow, defineWorkflow } from 'troupe/workflow';
import { Deliveries, type Delivery, post } from './deliveries.ts';
import { type Status, type Target, verify } from './subscription.ts';

export const Subscription = defineEntity(import.meta, 'Subscription', {
  version: 2,
  init: () => ({ status: 'unknown' as Status, target: { url: '', secret: '' } }),
  migrate: ({ status, url, secret }: Target & { status: Status }) => ({ status, target: { url, secret } }),
  on: {
    configure(state, target: Target, ctx): Status {
      if (target.url !== state.target.url) state.status = verify(ctx, target.url);
      state.target = target;
      return state.status;
    },
    activate(state, verifiedUrl: string): void {
      if (verifiedUrl === state.target.url) state.status = 'active';
    },
    publish({ status, target }, event: Delivery['event'], ctx): boolean {
      if (status !== 'active') return false;
      const delivery = { subscription: ctx.key, ...target, event };
      queue.enqueue(ctx, Deliveries, delivery, { deduplicationId: `${ctx.key}/${event.id}` });
      return true;
    },
    ping({ status, target }, id: string, ctx): boolean {
      if (status !== 'active') return false;
      const delivery = { subscription: ctx.key, ...target, event: { id, type: 'ping' } };
      beginWorkflow(ctx, Ping, delivery, { id: `${ctx.key}/${id}` });
      return true;
    },
  },
});

export const Ping = defineWorkflow(import.meta, 'Ping', (flow, delivery: Delivery) =>
  flow.step('send', ({ key, signal }) => post(delivery, key, signal)),
);
