/** The start-up file of the second version. */
import { Event, Params, startService } from './service.ts';
import { Verification } from './subscription.ts';
import { Ping, Subscription } from './subscription-v2.ts';

export const start = () =>
  startService({
    release: { version: 2, entities: [Subscription], workflows: [Verification, Ping] },
    addRoutes(app, system) {
      app.post('/subscriptions/:name/pings', async ({ params, body }, reply) => {
        const isAccepted = await system.entity(Subscription, Params.parse(params).name).ask.ping(Event.parse(body).id);
        return reply.code(isAccepted ? 202 : 409).send();
      });
    },
  });

if (import.meta.main) console.log((await start()).status);
