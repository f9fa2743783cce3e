/** The consumer of the order events. An event is delivered again until the mail server has accepted its mail. */
import { defineActor } from 'troupe';
import * as queue from 'troupe/queue';
import { MailEvents, type OrderPlaced } from './events.ts';

export const Mailer = defineActor(import.meta, 'Mailer', {
  init: (mailUrl: string) => ({ mailUrl }),
  hooks: {
    async started({ mailUrl }, ctx) {
      const deliver = async ({ payload }: queue.Message<OrderPlaced>): Promise<void> => {
        const signal = AbortSignal.timeout(5_000);
        const { ok, status } = await fetch(`${mailUrl}/mails/${payload.order}`, { method: 'PUT', signal });
        if (!ok) throw new Error(`The mail server answered ${status}.`);
      };
      (await queue.attach(ctx)).consume(MailEvents, deliver, { concurrency: 32 });
    },
  },
  on: {},
});
