/** Adds a responder to Fastify as routes. The types are the parts of Fastify that it uses, so that it needs no import. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { optionInvalid } from '@troupe/actors';
import { inboundOf, prepare, send, urlOf } from './node-http.ts';
import type { Responder } from './responder.ts';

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

interface Instance {
  readonly prefix: string;
  removeAllContentTypeParsers(): void;
  addContentTypeParser(
    type: string,
    parse: (request: unknown, body: unknown, done: (error: null) => void) => void,
  ): void;
  addHook(name: 'onRoute', hook: (route: { handler: Handler }) => void): void;
  all(path: string, handler: Handler): void;
}

export function fastifyPlugin(responder: Responder, app: Instance): void {
  if (!responder.sessionPath.startsWith(`${app.prefix}/`))
    throw optionInvalid("Fastify's prefix", "the start of the gateway's prefix", app.prefix);
  // The gateway reads bodies itself, within its limits. Fastify confines this to the plugin's routes.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', (_request, _body, done) => done(null));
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
    // A plugin that compresses or hashes the body would hold the events back.
    reply.hijack();
    for (const [name, value] of Object.entries(reply.getHeaders()))
      if (value !== undefined) reply.raw.setHeader(name, value);
    return await send(responder, request.raw, reply.raw, outbound);
  };
  // @fastify/websocket wraps the handler of every route, and would close the gateway's upgrades.
  app.addHook('onRoute', (route) => {
    const wrapped = route.handler;
    route.handler = (request, reply) => {
      const isOwnUpgrade = request.ws && urlOf(request.raw).pathname === responder.sessionPath;
      return (isOwnUpgrade ? answer : wrapped).call(app, request, reply);
    };
  });
  for (const path of responder.paths) app.all(path.slice(app.prefix.length), answer);
}
