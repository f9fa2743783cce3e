/** The start-up code, for production and for the simulation. It reads HOST, PORT, ROLE and LOG_LEVEL. */
import Fastify, { type FastifyBaseLogger, type FastifyInstance } from 'fastify';
import pLimit from 'p-limit';
import { pino } from 'pino';
import { isTroupeError, type System } from 'troupe';
import { z } from 'zod';
import { Deliveries, deliver, idempotencyKey } from './deliveries.ts';
import { openStore, type Release } from './store.ts';
import { Subscription } from './subscription.ts';

const Settings = z.object({
  HOST: z.string().default('127.0.0.1'),
  PORT: z.coerce.number().default(8080),
  ROLE: z.enum(['all', 'web', 'worker']).default('all'),
  LOG_LEVEL: z.string().default('warn'),
});
const Name = z.string().regex(/^[\w-]{1,64}$/);
export const Params = z.object({ name: Name });
const Target = z.object({ url: z.url({ protocol: /^https?$/ }), secret: z.string().min(8) });
export const Event = z.object({ id: Name, type: z.string() });

interface Options {
  readonly release?: Release;
  readonly addRoutes?: (app: FastifyInstance, system: System) => void;
  /** The simulation replaces it to plant a bug. */
  readonly keyOf?: typeof idempotencyKey;
}

export async function startService({ release, addRoutes, keyOf = idempotencyKey }: Options = {}) {
  const settings = Settings.parse(process.env);
  const log = pino({ level: settings.LOG_LEVEL });
  const { system, queues } = await openStore(settings.ROLE === 'web' ? 'client' : 'host', log, release);

  const limit = pLimit(4);
  if (settings.ROLE !== 'web')
    queues.consume(Deliveries, ({ payload, signal }) => limit(deliver, payload, { keyOf, log, signal }), {
      concurrency: 16,
    });

  const app = Fastify({ loggerInstance: log as FastifyBaseLogger });
  const subscription = (params: unknown) => system.entity(Subscription, Params.parse(params).name);
  app.put('/subscriptions/:name', async ({ params, body }, reply) => {
    const status = await subscription(params).ask.configure(Target.parse(body));
    return reply.code(status === 'active' ? 200 : 202).send({ status });
  });
  app.post('/subscriptions/:name/events', async ({ params, body }, reply) => {
    const isAccepted = await subscription(params).ask.publish(Event.parse(body));
    return isAccepted ? reply.code(202).send() : reply.code(409).send({ error: 'The subscription is not active.' });
  });
  // On PostgreSQL, this needs no worker.
  app.post('/deliveries', async ({ body }, reply) => {
    const delivery = { ...Target.extend({ event: Event }).parse(body), subscription: '' };
    await queues.enqueue(Deliveries, delivery, { deduplicationId: idempotencyKey(delivery) });
    return reply.code(202).send();
  });
  addRoutes?.(app, system);
  app.setErrorHandler((error, _request, reply) => {
    if (error instanceof z.ZodError) return reply.code(400).send({ error: z.prettifyError(error) });
    if (isTroupeError(error)) return reply.code(503).send({ error: error.code });
    throw error;
  });
  const url = settings.ROLE === 'worker' ? undefined : await app.listen({ host: settings.HOST, port: settings.PORT });

  async function stop(): Promise<void> {
    process.off('SIGTERM', stop);
    await app.close();
    await system.drain(4_000);
  }
  process.on('SIGTERM', stop);
  return { url, status: url === undefined ? 'working' : `listening on ${url}`, stop };
}
