/** Serves the page, and a WebSocket for each room at `/rooms/NAME`. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createSystem } from 'troupe';
import { startEntities } from 'troupe/entity';
import { WebSocketServer } from 'ws';
import { connect } from './connection.ts';
import { Room } from './room.ts';

const ROOM_PATH = /^\/rooms\/([\w-]{1,40})$/;
const FRAME_BYTES_MAX = 8_192;
const FILES = new Map([
  ['/', file('index.html', 'text/html')],
  ['/chat.css', file('chat.css', 'text/css')],
  ['/chat.js', file('chat.js', 'text/javascript')],
]);

/** Runs the chat on loopback until SIGTERM or SIGINT. */
export async function serve(port: number, directory: string): Promise<void> {
  await using system = await createSystem({ nodes: 2, handleSigterm: false });
  await startEntities(system, { entities: [Room], storage: { directory } });

  const server = createServer((request, response) => {
    const found = FILES.get(request.url?.split('?')[0] ?? '');
    if (found === undefined) response.writeHead(404).end('Not found');
    else response.writeHead(200, found.headers).end(found.body);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');

  const sockets = new WebSocketServer({
    server,
    maxPayload: FRAME_BYTES_MAX,
    // Browsers let any site open a WebSocket, so reject pages from other origins.
    verifyClient: ({ origin, req }, accept) =>
      accept(ROOM_PATH.test(req.url ?? '') && (!origin || URL.parse(origin)?.host === req.headers.host), 403),
  });
  sockets.on('connection', (socket, { url = '' }) => connect(system, socket, ROOM_PATH.exec(url)?.[1] as string));

  const stopping = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await stopping;
  server.close();
  server.closeAllConnections();
  for (const socket of sockets.clients) socket.terminate();
}

function file(name: string, type: string): { readonly headers: Record<string, string>; readonly body: Buffer } {
  return {
    headers: { 'content-type': `${type}; charset=utf-8`, 'content-security-policy': "default-src 'self'" },
    body: readFileSync(new URL(`public/${name}`, import.meta.url)),
  };
}
