/** Serves the page and the gateway. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { build } from 'esbuild';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { createApi } from './api.ts';
import { Room } from './room.ts';

const pathOf = (name: string): string => join(import.meta.dirname, 'public', name);

/** Runs the chat on loopback until SIGTERM or SIGINT. */
export async function serve(port: number, directory: string): Promise<void> {
  const script = await build({ entryPoints: [pathOf('chat.js')], bundle: true, format: 'esm', write: false });
  const files = new Map([
    ['/', ['html', readFileSync(pathOf('index.html'), 'utf8')]],
    ['/chat.css', ['css', readFileSync(pathOf('chat.css'), 'utf8')]],
    ['/chat.js', ['javascript', script.outputFiles[0]?.text]],
  ]);
  await using system = await createSystem({ nodes: 2, handleSigterm: false });
  await start(system, { entities: [Room], storage: { directory } });
  const gateway = createApi(system);

  const server = createServer((request, response) => {
    const [type, body] = files.get(request.url?.split('?')[0] ?? '') ?? [];
    const headers = { 'content-type': `text/${type}; charset=utf-8`, 'content-security-policy': "default-src 'self'" };
    if (type === undefined) gateway.handle(request, response);
    else response.writeHead(200, headers).end(body);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');

  const stopping = Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await stopping;
  server.close().closeAllConnections();
}
