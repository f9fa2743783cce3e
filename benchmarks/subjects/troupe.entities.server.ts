/** The HTTP servers of the suite `entities`. */
import { createServer, type RequestListener } from 'node:http';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { Conversation, Counter } from './troupe.entities.definitions.ts';

const [port, directory, kind] = process.argv.slice(2) as [string, string, 'counters' | 'conversations'];
const system = await createSystem({ logLevel: 'error' });
await startEntities(system, { entities: [Counter, Conversation], storage: { directory } });

const counters: RequestListener = async (request, response) => {
  response.end(String(await system.entity(Counter, request.url as string).ask.increment()));
};

const conversations: RequestListener = (request, response) => {
  const [key = '', times = 1] = (request.url as string).split('?times=');
  const chunks: Buffer[] = [];
  request.on('data', (chunk: Buffer) => chunks.push(chunk));
  request.on('end', async () => {
    const message = { text: Buffer.concat(chunks).toString(), times: Number(times) };
    response.end(String(await system.entity(Conversation, key).ask.append(message)));
  });
};

createServer({ counters, conversations }[kind]).listen(Number(port), '127.0.0.1');
