/** Serves the page and the API of the conversations: a gateway in Fastify. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import Fastify from 'fastify';
import { createSystem, type System } from 'troupe';
import { start } from 'troupe/durable';
import { createGateway } from 'troupe/web';
import { WebSocketServer } from 'ws';
import { z } from 'zod';
import { Conversation } from './conversation.ts';

const Text = z.string().max(10_000);
const Messages = z.array(z.object({ role: z.enum(['user', 'assistant']), text: Text })).max(1_000);
const Range = z.object({
  before: z.int().min(0).max(9_999_999_999).exactOptional(),
  limit: z.int().min(1).max(1_000).default(50),
});

const pathOf = (name: string): string => join(import.meta.dirname, 'public', name);

export type Api = ReturnType<typeof createApi>;

const createApi = (system: System) =>
  createGateway(system, {
    // The server listens only on loopback, and has one user.
    authenticate: () => ({ id: 'local' }),
    routes(expose) {
      const conversation = expose.entity(Conversation, ({ key }) => /^[\w-]{1,40}$/.test(key));
      return {
        conversations: {
          say: conversation.ask('say', Text),
          cancel: conversation.ask('cancel'),
          import: conversation.ask('import', Messages),
          page: conversation.ask('page', Range),
          messages: conversation.events(),
          tokens: conversation.follow('tokens'),
        },
      };
    },
  });

/** Runs the service on loopback until SIGTERM or SIGINT. */
export async function serve(port: number, directory: string): Promise<void> {
  await using system = await createSystem({ nodes: 1, handleSigterm: false });
  await start(system, { entities: [Conversation], storage: { directory } });
  await using app = Fastify();
  using gateway = createApi(system);
  app.register(gateway.fastify);
  gateway.acceptUpgrades(app.server, WebSocketServer);
  const { outputFiles } = await build({ entryPoints: [pathOf('page.js')], bundle: true, format: 'esm', write: false });
  app.get('/', (_request, reply) => reply.type('text/html').send(readFileSync(pathOf('index.html'))));
  app.get('/page.js', (_request, reply) => reply.type('text/javascript').send(outputFiles[0]?.text));
  const stopping = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
  console.log(`Listening on ${await app.listen({ host: '127.0.0.1', port })}`);
  await stopping;
}
