/** Connects a responder to `node:http`, and to the frameworks on it. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { tooDeep } from '../errors.ts';
import { alreadyRead } from './body.ts';
import type { Inbound, Outbound, Responder } from './responder.ts';

/** Express and express-session add these fields. */
export type NodeRequest = IncomingMessage & {
  readonly originalUrl?: string;
  readonly body?: unknown;
  sessionID?: string;
};

const BASE = 'http://gateway';
/** A URL parser resolves these parts of a path. The routers of Express and Fastify do not, and neither do their guards. */
const AMBIGUOUS = /^[^/]|^[^?#]*(\\|\/(\.|%2e){1,2}([/?#]|$))/i;

export function handleNode(
  responder: Responder,
  request: NodeRequest,
  response: ServerResponse,
  next?: () => void,
): void {
  const inbound = inboundOf(request, request);
  if (next !== undefined && !responder.hasRoute(inbound.url)) next();
  else void responder.respond(inbound).then((outbound) => send(responder, request, response, outbound));
}

/** Returns a URL without a route if the application's guards may have seen another path. */
export function urlOf({ originalUrl, url = '' }: NodeRequest): URL {
  const target = originalUrl ?? url;
  return (AMBIGUOUS.test(target) ? null : URL.parse(BASE + target)) ?? new URL(BASE);
}

export const inboundOf = (request: NodeRequest, raw: unknown): Inbound => ({
  method: request.method ?? 'GET',
  url: urlOf(request),
  headers: request.headers as Inbound['headers'],
  raw,
  message: (request as { stream?: object }).stream ?? request,
  read: () => chunksOf(request),
});

/** Returns the headers of a response, and readies the connection for it. */
export function prepare(responder: Responder, request: NodeRequest, { headers }: Outbound): Record<string, string> {
  // The rest of a rejected body is discarded. Closing the socket would keep the client from reading the response.
  request.resume();
  // A connection that stays open would delay `server.close`, and bring the client's retry back to this server.
  if (request.httpVersionMajor === 1 && responder.isClosed) headers['connection'] = 'close';
  return headers;
}

/** Never rejects. */
export async function send(
  responder: Responder,
  request: NodeRequest,
  response: ServerResponse,
  outbound: Outbound,
): Promise<void> {
  const { status, body } = outbound;
  const headers = prepare(responder, request, outbound);
  const protectLogout = (): void => {
    // With its id, express-session could now save the login session as it was before the logout.
    if (outbound.isRevoked?.()) delete request.sessionID;
  };
  try {
    if (typeof body === 'string') {
      headers['content-length'] = String(Buffer.byteLength(body));
      protectLogout();
      response.writeHead(status, headers).end(body);
      return;
    }
    const { socket } = request;
    let resume = (): void => {};
    body.link.onStall = () => response.destroy();
    response.on('drain', () => resume());
    response.once('close', () => {
      body.link.close();
      resume();
    });
    if (response.destroyed) return;
    response.writeHead(status, headers);
    for await (const chunk of body.chunks) {
      if (response.destroyed) return;
      if (!response.write(chunk))
        await new Promise<void>((resolve) => {
          resume = resolve;
        });
    }
    protectLogout();
    // Middleware such as express-session replaces `end` with a function that takes no callback.
    response.once('finish', () => request.httpVersionMajor === 1 && responder.isClosed && socket.destroySoon());
    response.end();
  } catch (error) {
    responder.logFailure(error, 'response');
    response.destroy();
  } finally {
    if (typeof body !== 'string') body.link.close();
  }
}

function chunksOf(request: NodeRequest): ReturnType<Inbound['read']> {
  if (!request.readableDidRead) return request.iterator({ destroyOnReturn: false });
  const { body } = request;
  if (body === undefined) throw alreadyRead();
  // A text parser leaves the whole body. A string from a JSON parser is shorter, because it has lost its quotes.
  const { 'content-length': length, 'content-encoding': encoding } = request.headers;
  if (typeof body === 'string' && encoding === undefined && Buffer.byteLength(body) === Number(length))
    return [Buffer.from(body)];
  try {
    return [body instanceof Uint8Array ? body : Buffer.from(JSON.stringify(body))];
  } catch (error) {
    throw error instanceof RangeError ? tooDeep() : error;
  }
}
