/** A gateway in a process of its own. It prints its errors, and sends its port to its parent. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createSystem } from 'troupe';
import { WebSocketServer } from 'ws';
import { startApi } from './api.fixture.ts';

const system = await createSystem({ nodes: 'inline', logLevel: 'error' });
const { gateway } = await startApi(system, 'memory', { callsPerSecond: 100_000 });
const server = createServer((request, response) =>
  gateway.handle(request, response, () => {
    // A piped file also ends some time after its last byte.
    response.writeHead(404, { 'content-length': 4 }).write('page');
    setTimeout(() => response.end(), 20);
  }),
);
gateway.acceptUpgrades(server, WebSocketServer);
await once(server.listen(0, '127.0.0.1'), 'listening');
process.on('disconnect', () => process.exit()).send?.((server.address() as AddressInfo).port);
