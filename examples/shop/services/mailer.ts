/** The consumer of the event queue. It acknowledges an event only after the mail server has accepted its mail. */
import { type Context, defineActor } from 'troupe';
import { defineEntity } from 'troupe/entity';
import { attach } from 'troupe/raft';
import { Queue } from './queue.ts';

const POLL_MILLISECONDS = 100;
const RECEIVE = { kind: 'receive', max: 500, hideMilliseconds: 1_000 } as const;
const BOUNCE_RATE = 0.01;

/**
 * Stands in for an external mail server, which outlives the shop's process. Its key is the order id. It sends one mail
 * for each order, and temporarily rejects some.
 */
export const Mail = defineEntity(import.meta, 'Mail', {
  init: () => ({ isSent: false }),
  idle: 5_000,
  on: {
    /** Returns whether the mail was accepted. */
    send: (state, _none: undefined, ctx) => (state.isSent ||= ctx.random() >= BOUNCE_RATE),
    isSent: ({ isSent }) => isSent,
  },
});

export const Mailer = defineActor(import.meta, 'Mailer', {
  init: () => ({}),
  hooks: {
    started: (_state, ctx) => void ctx.after(POLL_MILLISECONDS, 'poll'),
  },
  on: {
    async poll(_state, _none: undefined, ctx) {
      // Nothing is lost on an error, because the queue delivers unacknowledged events again.
      await deliver(ctx).catch((error: unknown) => ctx.log.warn({ err: error }, 'Could not deliver mail.'));
      ctx.after(POLL_MILLISECONDS, 'poll');
    },
  },
});

async function deliver(ctx: Context): Promise<void> {
  const queue = await attach(ctx, { machine: Queue });
  const deliveries = await queue.propose(RECEIVE, { signal: ctx.signal });
  if (deliveries.length === 0) return;
  const accepted = await Promise.all(deliveries.map(({ event }) => ctx.entity(Mail, event.order).ask.send()));
  const keys = deliveries.filter((_, index) => accepted[index]).map(({ key }) => key);
  await queue.propose({ kind: 'acknowledge', keys }, { signal: ctx.signal });
}
