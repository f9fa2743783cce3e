/** Serves an origin with a function of the scenario. The service has its own thread, which never fails. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { demand } from '../definition.ts';
import { threw } from '../outcome.ts';
import { newThreads } from '../processes/environment.ts';
import { listenerOf } from './servers.ts';
import type { VirtualNode } from './virtual-node.ts';

type Handler = (request: Request) => Response | Promise<Response>;

export function serveOrigin(node: VirtualNode, origin: string, handler: Handler): void {
  const isOrigin = URL.canParse(origin) && /^https?:\/\/[^/?#@]+\/?$/.test(origin);
  demand(isOrigin, "an origin without a path, such as 'https://api.example.com'", origin);
  demand(typeof handler === 'function', `the handler of ${origin} to be a function`, handler);
  const url = new URL(origin);
  const fail = (error: unknown): void => node.environment.loop.fail(threw(`the service ${url.origin}`, error));
  const host = newThreads(node.environment, { names: [url.host] }).newHost(0, 1);
  host.cluster.onThrown = (_host, error) => fail(error);
  const server = createServer((incoming, outgoing) => answer(url.origin, handler, incoming, outgoing).catch(fail));
  const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80));
  node.network.addService(url.hostname, port, listenerOf(node, server, node.threadOf(host)));
}

async function answer(origin: string, handler: Handler, incoming: IncomingMessage, outgoing: ServerResponse) {
  const disconnected = new AbortController();
  outgoing.once('close', () => outgoing.writableFinished || disconnected.abort());
  const body = await buffer(incoming).catch(() => undefined);
  // A request that was cut short has no effect.
  if (body === undefined) return;
  const { method = 'GET', url, headersDistinct } = incoming;
  const request = new Request(`${origin}${url}`, {
    method,
    headers: Object.entries(headersDistinct).flatMap(([name, values = []]) => values.map((value) => [name, value])),
    body: body.length === 0 || method === 'GET' || method === 'HEAD' ? null : body,
  });
  // A signal among the options would be followed through a weak reference.
  Object.defineProperty(request, 'signal', { value: disconnected.signal });
  const response = await handler(request);
  demand(typeof response?.status === 'number', 'the handler to return a Response', response);
  if (response.type === 'error') return void incoming.socket.resetAndDestroy();
  outgoing.writeHead(response.status, response.statusText || undefined, [...response.headers].flat());
  // A body that fails closes the connection, and a closed connection cancels the body.
  await pipeline(response.body === null ? [] : Readable.fromWeb(response.body), outgoing).catch(() => {});
}
