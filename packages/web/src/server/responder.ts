/** Answers a request, whichever server received it. It checks the origin, the user and the body before oRPC sees it. */

import { StandardRPCJsonSerializer, StandardRPCSerializer } from '@orpc/client/standard';
import { OpenAPIGenerator } from '@orpc/openapi';
import { StandardOpenAPIHandler } from '@orpc/openapi/standard';
import type { AnyRouter } from '@orpc/server';
import { StandardRPCHandler } from '@orpc/server/standard';
import { optionInvalid } from '@troupe/actors';
import type { ClientHost } from '@troupe/service-kit';
import { RPC_PATH, SERIALIZERS, type Update } from '../contract.ts';
import { notFound, stopping, unauthenticated, webError } from '../errors.ts';
import type { GatewayUser, RouteTable } from '../routes/route.ts';
import { Exchanges, isSmallFrame } from '../session/exchanges.ts';
import { Sockets } from '../session/sockets.ts';
import { readBody } from './body.ts';
import { Calls } from './calls.ts';
import { failureOf, isTokenError, logFailure, statusOf } from './failures.ts';
import type { Feed } from './feed.ts';
import type { GatewayRequest, Settings } from './options.ts';
import { checkOrigin } from './origins.ts';
import { isSafeToRetry, plainCallOf, type RequestContext, routersOf, toOrpcError } from './procedures.ts';
import { Quotas } from './quotas.ts';
import { type Caller, Revocations } from './revocations.ts';
import { Streams } from './streams.ts';

export interface Inbound extends GatewayRequest {
  readonly method: string;
  readonly read: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

export interface EventStream {
  readonly feed: Pick<Feed, 'onStall' | 'close'>;
  readonly chunks: AsyncGenerator<string>;
}

export interface Outbound {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string | EventStream;
}

const CODEC = { customJsonSerializers: SERIALIZERS };
const jsonSerializer = new StandardRPCJsonSerializer(CODEC);
const serializer = new StandardRPCSerializer(jsonSerializer);
/** `/GROUP/KEY/NAME`, if no part needs decoding. */
const SIMPLE_PATH = /^\/([\w-]+)\/([^/%]+)\/([\w-]+)$/;

export class Responder {
  readonly sockets: Sockets;
  readonly #calls: Calls;
  readonly #streams: Streams;
  readonly #exchanges: Exchanges;
  readonly #quotas: Quotas;
  readonly #revocations = new Revocations();
  readonly #table: RouteTable;
  readonly #host: ClientHost;
  readonly #settings: Settings;
  readonly #router: AnyRouter;
  readonly #rpc: StandardRPCHandler<RequestContext>;
  readonly #plain: StandardOpenAPIHandler<RequestContext>;

  constructor(host: ClientHost, settings: Settings, table: RouteTable) {
    const { limits } = settings;
    const [calls, quotas] = [new Calls(limits, host.log), new Quotas(host, limits)];
    this.#calls = calls;
    this.#quotas = quotas;
    this.#table = table;
    this.#streams = new Streams(host, table, limits, quotas.streams, this.#revocations);
    this.#exchanges = new Exchanges({ host, table, limits, calls, quotas }, this.#revocations);
    this.sockets = new Sockets(host, limits, this.#exchanges, (request) => this.#authenticate(request));
    this.#host = host;
    this.#settings = settings;
    const { rpc, plain } = routersOf(table, calls, this.#streams, host.log);
    this.#router = plain;
    this.#rpc = new StandardRPCHandler(rpc, { ...CODEC });
    this.#plain = new StandardOpenAPIHandler(plain, { ...CODEC, customErrorResponseBodyEncoder: ({ data }) => data });
  }

  get isClosed(): boolean {
    return this.#streams.isClosed;
  }

  /** The paths that the gateway answers. A star stands for any ending. */
  get paths(): string[] {
    const below = ['/openapi.json', `${RPC_PATH}/*`, ...this.#table.keys().map((group) => `/${group}/*`)];
    return below.map((path) => this.#settings.prefix + path);
  }

  get sessionPath(): string {
    return `${this.#settings.prefix}${RPC_PATH}/session`;
  }

  /** Whether the path is the gateway's. The application may have its own routes below the same prefix. */
  hasRoute({ pathname }: URL): boolean {
    const { prefix } = this.#settings;
    if (!pathname.startsWith(`${prefix}/`)) return false;
    const path = pathname.slice(prefix.length);
    if (path === '/openapi.json' || path.startsWith(`${RPC_PATH}/`)) return true;
    const [, group = '', , name = '', ...rest] = path.replace(/\/$/, '').split('/');
    return rest.length === 0 && this.#table.get(group)?.has(name) === true;
  }

  disconnect(userId: string): void {
    this.#revocations.add(userId);
    this.#streams.disconnect(userId);
    this.#exchanges.disconnect(userId);
    this.sockets.disconnect(userId);
  }

  close(): void {
    this.#streams.close();
    this.#exchanges.close();
    this.sockets.close();
  }

  logFailure(error: unknown, route: string): void {
    logFailure(error, this.#host.log, route);
  }

  openapi(): Promise<object> {
    const info = { title: 'Troupe gateway', version: '1' };
    return new OpenAPIGenerator().generate(this.#router, { info, servers: [{ url: this.#settings.prefix || '/' }] });
  }

  /** Never rejects. */
  async respond(request: Inbound): Promise<Outbound> {
    const { pathname } = request.url;
    const isRpc = pathname.startsWith(`${this.#settings.prefix}${RPC_PATH}/`);
    let cors: Record<string, string> | undefined;
    let response: Outbound;
    try {
      if (!pathname.startsWith(`${this.#settings.prefix}/`)) throw notFound();
      cors = checkOrigin(request.headers, this.#settings.origins);
      response = request.method === 'OPTIONS' ? json(200, null) : await this.#dispatch(request, isRpc);
    } catch (error) {
      const failure = failureOf(error, this.#host.log, pathname);
      response = json(statusOf(failure), isRpc ? serializer.serialize(toOrpcError(failure).toJSON()) : failure);
    }
    if (response.status === 429) response.headers['retry-after'] = '1';
    Object.assign(response.headers, cors);
    return response;
  }

  async #dispatch(request: Inbound, isRpc: boolean): Promise<Outbound> {
    const { method, url, headers } = request;
    const { prefix, limits } = this.#settings;
    if (this.isClosed) throw stopping();
    const caller = { epoch: this.#revocations.epoch, user: await this.#authenticate(request) };
    const isSession = url.pathname === this.sessionPath;
    if (method === 'GET' && url.pathname === `${prefix}/openapi.json`) return json(200, await this.openapi());
    if (method === 'GET' && isSession && this.sockets.accept(request, caller)) return json(200, null);
    // oRPC would accept a GET, which a link can trigger.
    if (isRpc && method !== 'POST') throw notFound();
    if (method !== 'POST') return await this.#callProcedure(request, caller, undefined, isRpc);
    const reservation = this.#quotas.waiting.reserve(caller.user.id);
    try {
      const reserve = (bytes: number): unknown => (isSession && isSmallFrame(bytes)) || reservation.growTo(bytes);
      const body = await readBody(headers, request.read, limits.bodyBytes, reserve);
      if (!isSession) return await this.#post(request, caller, body, isRpc);
      // The session counts the calls of a frame by itself.
      reservation.release();
      const link = await this.#exchanges.open(caller, body, this.sockets.isAvailable);
      return eventStream(link, link.messages('data: ', '\n\n'));
    } finally {
      reservation.release();
    }
  }

  /** Answers a plain call directly, which saves the time of oRPC's handler. Other requests go to that handler. */
  async #post(request: Inbound, caller: Caller, body: unknown, isRpc: boolean): Promise<Outbound> {
    const path = request.url.pathname.slice(this.#settings.prefix.length);
    const [, group = '', key = '', name = ''] = SIMPLE_PATH.exec(path) ?? [];
    const route = this.#table.get(group)?.get(name);
    if (route?.verb !== 'ask') return await this.#callProcedure(request, caller, body, isRpc);
    const call = plainCallOf(request, key, body);
    try {
      return json(200, jsonSerializer.serialize(await this.#calls.run(route, group, name, caller.user, call))[0]);
    } catch (error) {
      const failure = failureOf(error, this.#host.log, `${group}.${name}`);
      const isRetryable = failure.isRetryable && isSafeToRetry(route, call);
      return json(statusOf(failure), jsonSerializer.serialize({ ...failure, isRetryable })[0]);
    }
  }

  async #callProcedure(request: Inbound, caller: Caller, body: unknown, isRpc: boolean): Promise<Outbound> {
    const { method, url, headers } = request;
    const { prefix } = this.#settings;
    const context: RequestContext = { request, caller, feed: undefined };
    const { response } = await (isRpc ? this.#rpc : this.#plain).handle(
      { method, url, headers, body: async () => body, signal: undefined },
      { context, prefix: (isRpc ? prefix + RPC_PATH : prefix) as `/${string}` },
    );
    if (response === undefined) throw notFound();
    if (context.feed === undefined) return json(response.status, response.body);
    return eventStream(context.feed, serverSentEvents(response.body as AsyncIterable<never>, isRpc));
  }

  async #authenticate({ headers, url, raw }: GatewayRequest): Promise<GatewayUser> {
    let user: GatewayUser | undefined | null;
    try {
      user = await this.#settings.authenticate({ headers, url, raw });
    } catch (err) {
      if (isTokenError(err)) throw unauthenticated();
      this.#host.log.error({ err }, "a gateway's authenticate threw; return undefined for wrong credentials");
      throw webError('TROUPE_WEB_UNAVAILABLE', 'The credentials could not be checked. Try again later.');
    }
    if (!user) throw unauthenticated();
    const { id, expiresAt = Infinity } = user;
    if (typeof id !== 'string') throw optionInvalid('the id that authenticate returns', 'a string', id);
    if (typeof expiresAt !== 'number') throw optionInvalid('expiresAt', 'milliseconds since the Unix epoch', expiresAt);
    if (!(expiresAt > this.#host.wall())) throw unauthenticated();
    return user;
  }
}

const json = (status: number, value: unknown): Outbound => ({
  status,
  headers: { 'content-type': 'application/json', 'cache-control': 'no-store' },
  body: JSON.stringify(value ?? null),
});

const eventStream = (feed: EventStream['feed'], chunks: EventStream['chunks']): Outbound => ({
  status: 200,
  // These keep compression middleware and nginx from holding events back.
  headers: {
    'content-type': 'text/event-stream',
    'cache-control': 'no-store, no-transform',
    'x-accel-buffering': 'no',
  },
  body: { feed, chunks },
});

async function* serverSentEvents(batches: AsyncIterable<readonly Update[]>, isRpc: boolean): AsyncGenerator<string> {
  for await (const batch of batches)
    yield isRpc ? `event: message\ndata: ${JSON.stringify(batch)}\n\n` : batch.map(plainEvent).join('') || ':\n\n';
}

function plainEvent({ value, cursor, isDone, error }: Update): string {
  if (error !== undefined) return `event: error\ndata: ${JSON.stringify(error)}\n\n`;
  if (isDone) return 'event: done\ndata: null\n\n';
  return `${cursor === undefined ? '' : `id: ${cursor}\n`}${value ? `data: ${JSON.stringify(value[0])}` : ':'}\n\n`;
}
