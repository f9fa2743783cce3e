/** The chat server. Connect to `ws://HOST/ROOM?user=NAME`, send lines as text, and receive the room's lines. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { createSystem } from 'troupe';
import { type WebSocket, WebSocketServer } from 'ws';
import { Rooms } from './rooms.ts';

const IDLE = 60_000;
/** WebSocket close codes. After either, a client connects again. */
const [GOING_AWAY, SERVICE_RESTART] = [1001, 1012];

// This program handles SIGTERM itself, because the sockets must close before the actors stop.
const system = await createSystem({ nodes: 1, handleSigterm: false, logLevel: 'fatal' });
const rooms = await system.spawn(Rooms, IDLE, { node: 'main' });

const server = new WebSocketServer({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 0), maxPayload: 4_096 });
server.on('connection', (socket, request) => {
  socket.on('error', () => socket.terminate());
  // The stream ends with an error if its room crashes, or if the socket has closed.
  serve(socket, request.url ?? '/').catch(() => socket.close(SERVICE_RESTART));
});
await once(server, 'listening');
console.log(`Listening on ws://127.0.0.1:${(server.address() as AddressInfo).port}`);

await once(process, 'SIGTERM');
for (const socket of server.clients) socket.close(GOING_AWAY);
await promisify(server.close).call(server);
process.exitCode = (await system.drain()).isComplete ? 0 : 1;

async function serve(socket: WebSocket, path: string): Promise<void> {
  const { pathname: name, searchParams } = new URL(path, 'ws://localhost');
  const user = searchParams.get('user') ?? 'guest';
  const closed = new AbortController();
  socket.on('close', () => closed.abort());
  const found = rooms.ask.get(name);
  socket.on('message', (data) => {
    found.then((room) => room.tell.say({ user, text: String(data) })).catch(() => socket.close(SERVICE_RESTART));
  });
  // A room with a reader is not idle.
  using _renewal = setInterval(() => rooms.tell.get(name), IDLE / 2);
  // Awaiting each send passes a slow client's backpressure on to its stream.
  const send = promisify<string>(socket.send.bind(socket));
  for await (const line of (await found).stream.follow(undefined, { signal: closed.signal })) await send(line);
}
