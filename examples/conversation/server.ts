/** The HTTP API of the conversations. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import Fastify, { type FastifyReply, type FastifyRequest } from 'fastify';
import { createSystem, isTroupeError, type System } from 'troupe';
import { type EntityRef, startEntities } from 'troupe/entity';
import { Conversation, type ConversationProtocol } from './conversation.ts';
import type { Message } from './model.ts';

const object = (properties: object, ...required: string[]) => ({ type: 'object', properties, required });
const text = { type: 'string', maxLength: 10_000 };
const index = { type: 'integer', minimum: 0, maximum: 9_999_999_999 };
const common = {
  params: object({ id: { type: 'string', pattern: '^[\\w-]{1,40}$' } }),
  headers: object({ 'idempotency-key': { type: 'string', minLength: 1, maxLength: 128 }, 'last-event-id': index }),
};
const BUSY = { message: 'A turn is running. Wait for its answer, or cancel it.' };

/** Runs the service on loopback until SIGTERM or SIGINT. */
export async function serve(port: number, directory: string): Promise<void> {
  await using system = await createSystem({ nodes: 1, handleSigterm: false });
  await startEntities(system, { entities: [Conversation], storage: { directory } });
  await using app = api(system);
  const stopping = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
  console.log(`Listening on ${await app.listen({ host: '127.0.0.1', port })}`);
  await stopping;
}

function api(system: System) {
  const app = Fastify({ forceCloseConnections: true });
  const conversation = ({ params }: FastifyRequest) => system.entity(Conversation, (params as { id: string }).id);
  /** A request that is repeated with the same key is applied once. */
  const idempotent = ({ headers }: FastifyRequest) =>
    headers['idempotency-key'] === undefined ? {} : { requestId: String(headers['idempotency-key']) };
  const orBusy = (reply: FastifyReply, name: string, value: number | null) =>
    value === null ? reply.code(409).send(BUSY) : { [name]: value };

  app.post<{ Body: { text: string } }>(
    '/conversations/:id/messages',
    { schema: { ...common, body: object({ text }, 'text') } },
    async (request, reply) =>
      orBusy(reply, 'index', await conversation(request).ask.say(request.body.text, idempotent(request))),
  );

  app.post('/conversations/:id/cancel', { schema: common }, async (request) => ({
    isCancelled: await conversation(request).ask.cancel(undefined, idempotent(request)),
  }));

  const message = object({ role: { enum: ['user', 'assistant'] }, text }, 'role', 'text');
  app.post<{ Body: Message[] }>(
    '/conversations/:id/import',
    { schema: { ...common, body: { type: 'array', maxItems: 1_000, items: message } } },
    async (request, reply) =>
      orBusy(reply, 'count', await conversation(request).ask.import(request.body, idempotent(request))),
  );

  const limit = { type: 'integer', minimum: 1, maximum: 1_000, default: 50 };
  app.get<{ Querystring: { before?: number; limit: number } }>(
    '/conversations/:id/messages',
    { schema: { ...common, querystring: object({ before: index, limit }) } },
    (request) => conversation(request).ask.page({ ...request.query }),
  );

  app.get('/conversations/:id/events', { schema: common }, async (request, reply) => {
    const lastId = request.headers['last-event-id'];
    reply.hijack();
    await sendEvents(conversation(request), lastId === undefined ? undefined : Number(lastId), reply.raw);
  });
  return app;
}

/** Sends server-sent events until the client leaves or the entity moves. `EventSource` then reconnects by itself. */
async function sendEvents(
  conversation: EntityRef<ConversationProtocol>,
  lastId: number | undefined,
  response: ServerResponse,
): Promise<void> {
  const closed = new AbortController();
  const { signal } = closed;
  response.on('close', () => closed.abort());
  const send = async (event: string, data: unknown, id?: number): Promise<void> => {
    const lines = `${id === undefined ? '' : `id: ${id}\n`}event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
    if (!response.write(lines)) await once(response, 'drain', { signal });
  };
  try {
    const last = lastId ?? (await conversation.ask.page({ limit: 1 }))[0]?.index ?? -1;
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    const tokens = async (): Promise<void> => {
      for await (const token of conversation.stream.tokens(undefined, { signal }))
        await (token === null ? send('ready', {}) : send('token', token));
    };
    const messages = async (): Promise<void> => {
      for await (const message of conversation.stream.messages(last + 1, { signal }))
        await send('message', message, message.index);
    };
    await Promise.all([tokens(), messages()]);
  } catch (error) {
    if (!signal.aborted && !isTroupeError(error)) console.error(error);
    if (!response.headersSent) response.writeHead(503);
  } finally {
    closed.abort();
    response.end();
  }
}
