/** The counters of the suite `entities` behind `troupe/web`. */
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { createGateway } from 'troupe/web';
import { Counter } from './troupe.entities.definitions.ts';

const [port, directory] = process.argv.slice(2) as [string, string];
const system = await createSystem({ logLevel: 'error' });
await startEntities(system, { entities: [Counter], storage: { directory } });
const gateway = createGateway(system, {
  authenticate: () => ({ id: 'load' }),
  routes: (expose) => ({
    counter: { increment: expose.entity(Counter, ({ key }) => key.startsWith('key-')).ask('increment') },
  }),
});

createServer((request, response) => {
  // The load generator sends `POST /KEY` to every subject.
  request.url = `/api/counter${request.url}/increment`;
  request.headers['idempotency-key'] = randomUUID();
  gateway.handle(request, response);
}).listen(Number(port), '127.0.0.1');
