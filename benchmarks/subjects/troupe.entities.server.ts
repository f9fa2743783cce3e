/** The HTTP server of the suite `entities`. */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { Counter } from './troupe.entities.counter.ts';

const [port, directory] = process.argv.slice(2) as [string, string];
const system = await createSystem({ logLevel: 'error' });
await startEntities(system, { entities: [Counter], store: { directory } });
createServer(async (request, response) => {
  response.end(String(await system.entity(Counter, request.url as string).ask.increment()));
}).listen(Number(port), '127.0.0.1');
