/** A Fastify server on the main thread, in front of actors on two worker threads. */
import { context, SpanKind, trace } from '@opentelemetry/api';
import Fastify, { type FastifyError, type FastifyInstance } from 'fastify';
import { createSystem, type DrainReport, isTroupeError, type LogLevel } from 'troupe';
import { instrument, PROMETHEUS_CONTENT_TYPE, withRequestContext } from 'troupe/telemetry';
import { migrate } from './database.ts';
import { Inventory, OutOfStock, UnknownProduct } from './inventory.ts';

const SHARDS = 8;
/** Closing the server and the two phases of the drain must together fit in a container's grace period of 10 s. */
const SHUTDOWN_STEP = 2_500;

const ORDER_SCHEMA = {
  type: 'object',
  required: ['sku', 'quantity'],
  properties: { sku: { type: 'string', maxLength: 64 }, quantity: { type: 'integer', minimum: 1 } },
};

export interface Service {
  readonly url: string;
  /** Answers the requests in flight, stops the actors and closes the database. */
  close(): Promise<DrainReport>;
}

export async function startService(options: { database: string; port: number; level: LogLevel }): Promise<Service> {
  migrate(options.database);
  const app = Fastify({ logger: { level: options.level } });
  // The server must close before the actors stop, so the program handles SIGTERM itself.
  const system = await createSystem({ nodes: 2, logger: app.log, handleSigterm: false });
  const telemetry = await instrument(system, { tracing: new URL('./tracing.ts', import.meta.url) });
  const shards = await Promise.all(Array.from({ length: SHARDS }, () => system.spawn(Inventory, options.database)));
  const inventory = system.router(shards, { by: 'consistent-hash', key: ({ sku }: { sku: string }) => sku });

  traceRequests(app);
  app.get<{ Params: { sku: string } }>('/products/:sku', (request) => inventory.ask.view(request.params));
  app.post<{ Body: { sku: string; quantity: number } }>(
    '/orders',
    { schema: { body: ORDER_SCHEMA } },
    async (request, reply) => reply.code(201).send(await inventory.ask.order(request.body)),
  );
  app.get('/metrics', async (_request, reply) =>
    reply.type(PROMETHEUS_CONTENT_TYPE).send(await telemetry.prometheus()),
  );
  app.setErrorHandler((error: FastifyError, request, reply) => {
    const status = statusOf(error);
    if (status >= 500) request.log.error(error);
    return reply.code(status).send({ error: status >= 500 ? 'Try again later.' : error.message });
  });

  return {
    url: await app.listen({ host: '127.0.0.1', port: options.port }),
    async close() {
      // A slow client must not use up the time that the actors need to save.
      const timer = setTimeout(() => app.server.closeAllConnections(), SHUTDOWN_STEP);
      await app.close();
      clearTimeout(timer);
      return await system.drain(SHUTDOWN_STEP);
    },
  };
}

/** Starts a span and a request context for each request. Both follow the request's asks to the actors. */
function traceRequests(app: FastifyInstance): void {
  const tracer = trace.getTracer('web-service');
  app.addHook('onRequest', (request, reply, done) => {
    const span = tracer.startSpan(`${request.method} ${request.routeOptions.url ?? '*'}`, { kind: SpanKind.SERVER });
    reply.raw.once('close', () => span.setAttribute('http.response.status_code', reply.statusCode).end());
    reply.header('x-request-id', request.id);
    context.with(trace.setSpan(context.active(), span), () => withRequestContext({ requestId: request.id }, done));
  });
}

function statusOf(error: FastifyError): number {
  if (error instanceof UnknownProduct) return 404;
  if (error instanceof OutOfStock) return 409;
  if (isTroupeError(error, 'TROUPE_ASK_TIMEOUT')) return 504;
  return isTroupeError(error) ? 503 : (error.statusCode ?? 500);
}
