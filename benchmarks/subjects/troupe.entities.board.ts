/** A board with a log and a view behind `troupe/web`. The argument is its number of cards. */
import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { createGateway } from 'troupe/web';
import { serveFollowers } from '../workloads/followers.ts';
import { Board } from './troupe.entities.definitions.ts';

const system = await createSystem({ logLevel: 'error' });
await startEntities(system, { entities: [Board], storage: 'memory' });
const { ask } = system.entity(Board, 'team');
await ask.fill(Number(process.argv[2]));

export const gateway = createGateway(system, {
  authenticate: ({ headers }) => ({ id: headers.authorization as string }),
  routes(expose) {
    const board = expose.entity(Board, ({ key }) => key === 'team');
    return { board: { events: board.events(), summary: board.view('summary') } };
  },
});
await serveFollowers(createServer(gateway.handle), (text) => ask.change(text));
