/** The open streams of a gateway. They keep nothing between connections, so a client can resume on any replica. */

import { hash } from 'node:crypto';
import { StandardRPCJsonSerializer } from '@orpc/client/standard';
import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import { type Failure, type Item, SERIALIZERS, type StreamRequest } from '../contract.ts';
import { invalid, notFound, stopping, unauthenticated, webError } from '../errors.ts';
import { type Admitted, admit, type GatewayUser, type RouteTable, type StreamRoute } from '../routes/route.ts';
import { failureOf } from './failures.ts';
import { Feed } from './feed.ts';
import type { Limits } from './options.ts';

/** The bounds on the delay before a followed source is opened again, in milliseconds. */
const REOPEN = { min: 50, max: 2_000 } as const;
const serializer = new StandardRPCJsonSerializer({ customJsonSerializers: SERIALIZERS });

interface Stream {
  readonly feed: Feed;
  readonly index: number;
  readonly signal: AbortSignal;
  cursor: string | undefined;
}

export class Streams {
  isClosed = false;
  readonly #host: ClientHost;
  readonly #table: RouteTable;
  readonly #limits: Limits;
  readonly #byUser = new Map<string, Set<Stream>>();
  #count = 0;

  constructor(host: ClientHost, table: RouteTable, limits: Limits) {
    this.#host = host;
    this.#table = table;
    this.#limits = limits;
  }

  /** Opens streams on one connection. Each fails without affecting the others. */
  openAll(user: GatewayUser, requests: readonly StreamRequest[]): Feed {
    if (!Array.isArray(requests) || !requests.every(isWellFormed)) throw invalid('Expected a list of streams.');
    if (requests.length > this.#limits.streamsPerUser) throw tooMany(this.#limits.streamsPerUser);
    const feed = this.#newFeed();
    for (const [index, request] of requests.entries()) {
      const stream = { feed, index, signal: feed.add(index), cursor: request.cursor };
      void this.#run(stream, request, async () => {
        this.#register(user, stream);
        return await this.#admit(user, request);
      });
    }
    return feed;
  }

  /** Opens one stream. It rejects if the stream is not allowed, so that the response has an error status. */
  async open(user: GatewayUser, request: StreamRequest): Promise<Feed> {
    const feed = this.#newFeed();
    const stream = { feed, index: 0, signal: feed.add(0), cursor: request.cursor };
    try {
      this.#register(user, stream);
      const admitted = await this.#admit(user, request);
      void this.#run(stream, request, async () => admitted);
      return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
  }

  disconnect(userId: string): void {
    for (const { feed } of this.#byUser.get(userId) ?? []) feed.fail(this.#failure(unauthenticated()));
  }

  close(): void {
    this.isClosed = true;
    for (const streams of this.#byUser.values())
      for (const { feed } of streams) {
        feed.fail(this.#failure(stopping()));
        feed.shortenStallTimeout();
      }
  }

  #newFeed(): Feed {
    if (this.isClosed) throw stopping();
    return new Feed(this.#host, this.#limits.stallTimeout);
  }

  #register({ id, expiresAt = Infinity }: GatewayUser, stream: Stream): void {
    const { streams, streamsPerUser } = this.#limits;
    const own = this.#byUser.get(id) ?? new Set();
    if (own.size >= streamsPerUser) throw tooMany(streamsPerUser);
    if (this.#count >= streams)
      throw webError('TROUPE_WEB_OVERLOADED', 'The gateway has too many open streams. Try again later.');
    this.#byUser.set(id, own.add(stream));
    this.#count++;
    const expire = (): void => stream.feed.fail(this.#failure(unauthenticated()));
    const cancelExpiry =
      expiresAt === Infinity ? undefined : this.#host.after(Math.max(0, expiresAt - this.#host.wall()), expire);
    stream.signal.addEventListener('abort', () => {
      cancelExpiry?.();
      this.#count--;
      own.delete(stream);
      if (own.size === 0) this.#byUser.delete(id);
    });
  }

  async #admit(user: GatewayUser, { verb, group, name, key, input }: StreamRequest): Promise<[StreamRoute, Admitted]> {
    const route = this.#table.get(group)?.get(name);
    if (route === undefined || route.verb === 'ask' || route.verb !== verb) throw notFound();
    // Every reconnect is authorized, so a short outage of the application's database must not end the stream.
    const authorize: StreamRoute['authorize'] = async (access) => {
      try {
        return await route.authorize(access);
      } catch (err) {
        if (isTroupeError(err)) throw err;
        this.#host.log.error({ route: `${group}.${name}`, err }, "a gateway's authorize threw; return false to deny");
        throw webError('TROUPE_WEB_UNAVAILABLE', 'The permission could not be checked. Try again later.');
      }
    };
    return [route, await admit({ ...route, authorize }, { user, key, name }, input, this.#limits.depth)];
  }

  async #run(stream: Stream, request: StreamRequest, start: () => Promise<[StreamRoute, Admitted]>): Promise<void> {
    const { feed, index, signal } = stream;
    let source: [StreamRoute, Admitted] | undefined;
    for (let delay: number = REOPEN.min; !signal.aborted; delay = nextPause(REOPEN, delay)) {
      try {
        const [route, admitted] = (source ??= await start());
        for await (const item of route.open(admitted, signal, stream.cursor)) {
          await forward(stream, item);
          if (signal.aborted) return;
          if (item.value !== undefined) delay = REOPEN.min;
        }
        return await feed.push({ index, isDone: true });
      } catch (cause) {
        if (signal.aborted) return;
        const error = this.#failure(cause, `${request.group}.${request.name}`);
        // Reopening here spares the connection's other streams. After a stop, the client may find another replica.
        if (source?.[0].verb !== 'follow' || !error.isRetryable || error.kind === 'closed')
          return await feed.push({ index, error });
        await new Promise<void>((resolve) => this.#host.after(delay, resolve));
      }
    }
  }

  #failure(error: unknown, route = ''): Failure {
    return failureOf(error, this.#host.log, route);
  }
}

async function forward(stream: Stream, item: Item): Promise<void> {
  // A value that cannot be serialized throws here, where it ends only its own stream.
  const text = JSON.stringify(serializer.serialize(item.value));
  // The cursor of a view is the digest of its value, so a reconnect does not repeat it.
  const cursor = item.replaces ? hash('sha256', text, 'base64url').slice(0, 22) : item.cursor;
  if (item.replaces && cursor === stream.cursor) return;
  stream.cursor = cursor ?? stream.cursor;
  await stream.feed.push({ ...item, index: stream.index, cursor });
}

const tooMany = (max: number): Error =>
  webError('TROUPE_WEB_OVERLOADED', `A user can have at most ${max} open streams. Close some.`);

const isWellFormed = (request: Partial<StreamRequest> | null): boolean =>
  [request?.verb, request?.group, request?.name, request?.key, request?.cursor ?? ''].every(
    (field) => typeof field === 'string',
  );
