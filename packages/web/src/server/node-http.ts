/** Connects a responder to `node:http`, and to the frameworks on it. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { alreadyRead } from './body.ts';
import type { Inbound, Responder } from './responder.ts';

/** Express adds these fields. */
type NodeRequest = IncomingMessage & { readonly originalUrl?: string; readonly body?: unknown };

const BASE = 'http://gateway';

export function handleNode(
  responder: Responder,
  request: NodeRequest,
  response: ServerResponse,
  next?: () => void,
): void {
  const url = URL.parse(BASE + (request.originalUrl ?? request.url)) ?? new URL(BASE);
  if (next !== undefined && !responder.isBelowPrefix(url)) next();
  else answer(responder, request, response, url).catch(() => response.destroy());
}

async function answer(responder: Responder, request: NodeRequest, response: ServerResponse, url: URL): Promise<void> {
  const { status, headers, body } = await responder.respond({
    method: request.method ?? 'GET',
    url,
    headers: request.headers as Inbound['headers'],
    raw: request,
    read: () => chunksOf(request),
  });
  // The rest of a rejected body is discarded. Closing the socket would keep the client from reading the response.
  request.resume();
  // A connection that stays open would delay `server.close`, and bring the client's retry back to this server.
  if (request.httpVersionMajor === 1 && (responder.streams.isClosed || typeof body !== 'string'))
    headers['connection'] = 'close';
  if (typeof body === 'string') {
    headers['content-length'] = String(Buffer.byteLength(body));
    response.writeHead(status, headers).end(body);
    return;
  }
  const { feed, chunks } = body;
  feed.onStall = () => response.destroy();
  response.once('close', () => feed.close());
  try {
    if (response.destroyed) return;
    await pipeline(Readable.from(chunks, { objectMode: false, highWaterMark: 0 }), response.writeHead(status, headers));
  } finally {
    feed.close();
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
  return [body instanceof Uint8Array ? body : Buffer.from(JSON.stringify(body))];
}
