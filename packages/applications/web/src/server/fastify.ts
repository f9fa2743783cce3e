/** Adds a responder to Fastify as routes. The types are the parts of Fastify that it uses, so that it needs no import. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { optionInvalid } from '@troupe/actors';
import { inboundOf, prepare, send, urlOf } from './node-http.ts';
import type { Outbound, Responder } from './responder.ts';

interface Reply {
  readonly raw: ServerResponse;
  code(status: number): Reply;
  headers(headers: Record<string, string>): Reply;
  getHeaders(): Record<string, string | undefined>;
  send(body: string): Reply;
  hijack(): void;
  callNotFound(): unknown;
}

type Handler = (request: { readonly raw: IncomingMessage; readonly ws?: boolean }, reply: Reply) => Promise<unknown>;

type Hook = (request: { readonly raw: IncomingMessage }, reply: Reply, value: unknown, done: () => void) => void;

interface Instance {
  readonly prefix: string;
  removeAllContentTypeParsers(): void;
  addContentTypeParser(
    type: string,
    parse: (request: unknown, body: unknown, done: (error: null) => void) => void,
  ): void;
  addHook(name: 'onRoute', hook: (route: { handler: Handler }) => void): void;
  all(path: string, options: { onSend: Hook; onError: Hook }, handler: Handler): void;
}

/** Hooks derive these headers from the placeholder of a stream. */
const ABOUT_BODY = /^(content-(length|encoding|md5|digest)|digest|etag|transfer-encoding)$/;

export function fastifyPlugin(responder: Responder, app: Instance): void {
  if (!`${responder.prefix}/`.startsWith(`${app.prefix}/`))
    throw optionInvalid("Fastify's prefix", "the start of the gateway's prefix", app.prefix);
  // The gateway reads bodies itself, within its limits. Fastify confines this to the plugin's routes.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', (_request, _body, done) => done(null));
  const streams = new WeakMap<Reply, Outbound>();
  const answer: Handler = async (request, reply) => {
    const inbound = inboundOf(request.raw, request);
    if (!responder.hasRoute(inbound.url)) {
      reply.callNotFound();
      return reply;
    }
    const outbound = await responder.respond(inbound);
    const { status, body } = outbound;
    if (typeof body === 'string')
      return reply
        .code(status)
        .headers(prepare(responder, request.raw, outbound))
        .send(body);
    // The application's `onSend` hooks write cookies. They get a placeholder, because a plugin that compresses or hashes
    // the body would hold the events back.
    streams.set(reply, outbound);
    reply.raw.once('close', () => body.link.close());
    if (reply.raw.destroyed) body.link.close();
    return reply.code(status).headers(outbound.headers).send('{}');
  };
  // The hook of a route runs after those of the application.
  const onSend: Hook = (request, reply, _payload, done) => {
    const outbound = streams.get(reply);
    if (outbound === undefined) return done();
    reply.hijack();
    for (const [name, value] of Object.entries(reply.getHeaders()))
      if (value !== undefined && !ABOUT_BODY.test(name)) reply.raw.setHeader(name, value);
    void send(responder, request.raw, reply.raw, outbound);
  };
  // A hook that cannot handle the placeholder must not fail the stream.
  const onError: Hook = (request, reply, error, done) => {
    if (streams.has(reply)) responder.logFailure(error, 'onSend hook');
    onSend(request, reply, error, done);
  };
  // @fastify/websocket wraps the handler of every route, and would close the gateway's upgrades.
  app.addHook('onRoute', (route) => {
    const wrapped = route.handler;
    route.handler = (request, reply) => {
      const isOwnUpgrade = request.ws && responder.sessionGroupOf(urlOf(request.raw)) !== undefined;
      return (isOwnUpgrade ? answer : wrapped).call(app, request, reply);
    };
  });
  for (const path of responder.paths) app.all(path.slice(app.prefix.length), { onSend, onError }, answer);
}
