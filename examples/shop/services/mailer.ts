/** The consumer of the event queue. It acknowledges an event only after the mail server has accepted its mail. */
import { type Context, defineActor, type RefOf } from 'troupe';
import { attach } from 'troupe/raft';
import { type OrderPlaced, Queue } from './queue.ts';

const POLL_MILLISECONDS = 100;
const RECEIVE = { kind: 'receive', max: 500, hideMilliseconds: 1_000 } as const;
const BOUNCE_RATE = 0.01;

/** Stands in for an external mail server. It sends one mail for each order, and temporarily rejects some. */
export const MailServer = defineActor(import.meta, 'MailServer', {
  init: () => ({ sent: new Set<string>() }),
  on: {
    /** Returns whether each mail was accepted. */
    send: ({ sent }, events: OrderPlaced[], ctx) =>
      events.map(({ order }) => ctx.random() >= BOUNCE_RATE && sent.add(order).has(order)),
    sent: ({ sent }) => sent,
  },
});

type MailServerRef = RefOf<typeof MailServer>;

export const Mailer = defineActor(import.meta, 'Mailer', {
  init: (server: MailServerRef) => ({ server }),
  hooks: {
    started: (_state, ctx) => void ctx.after(POLL_MILLISECONDS, 'poll'),
  },
  on: {
    async poll({ server }, _none: undefined, ctx) {
      // Nothing is lost on an error, because the queue delivers unacknowledged events again.
      await deliver(server, ctx).catch((error: unknown) => ctx.log.warn({ err: error }, 'Could not deliver mail.'));
      ctx.after(POLL_MILLISECONDS, 'poll');
    },
  },
});

async function deliver(server: MailServerRef, ctx: Context): Promise<void> {
  const queue = await attach(ctx, { machine: Queue });
  const deliveries = await queue.propose(RECEIVE, { signal: ctx.signal });
  if (deliveries.length === 0) return;
  const accepted = await server.ask.send(deliveries.map(({ event }) => event));
  const keys = deliveries.filter((_, index) => accepted[index]).map(({ key }) => key);
  await queue.propose({ kind: 'acknowledge', keys }, { signal: ctx.signal });
}
