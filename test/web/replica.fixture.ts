/** A replica in a NATS cluster. Its parent sends it the users to ban. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { createGateway } from 'troupe/web';
import { WebSocketServer } from 'ws';
import { Counter } from './definitions.fixture.ts';

const [servers, name] = process.argv.slice(2) as [string, string];
const cluster = nats({ servers, name: 'web', process: name });
const system = await createSystem({ nodes: 'inline', logLevel: 'error', cluster });
await system.spawn(Counter, undefined, { name });
const banned = new Set<string>();
export const gateway = createGateway(system, {
  authenticate: ({ headers }) => ({ id: headers.authorization as string }),
  routes(expose) {
    const counter = expose.actor(Counter, ({ user }) => !banned.has(user.id));
    return { counter: { add: counter.ask('add'), ticks: counter.follow('ticks') } };
  },
});
const server = createServer(gateway.handle);
gateway.acceptUpgrades(server, WebSocketServer);
await once(server.listen(0, '127.0.0.1'), 'listening');
process.on('message', (user: string) => banned.add(user) && gateway.disconnect(user));
process.on('disconnect', () => process.exit()).send?.((server.address() as AddressInfo).port);
