/** The streams of plain routes and of clients without a session. They keep nothing between connections. */

import type { Failure, StreamRequest } from '../contract.ts';
import { invalid, notFound, stopping, unauthenticated } from '../errors.ts';
import type { Admitted, GatewayUser, StreamRoute } from '../routes/route.ts';
import type { Surroundings } from '../session/session.ts';
import { failureOf } from './failures.ts';
import { Feed } from './feed.ts';
import { type Format, PLAIN, RPC } from './formats.ts';
import type { Link } from './link.ts';
import { tooManyStreams } from './quotas.ts';
import type { Caller } from './revocations.ts';
import { admitStream, readSource } from './source.ts';

interface Stream {
  readonly feed: Feed;
  readonly index: number;
  readonly signal: AbortSignal;
}

export class Streams {
  isClosed = false;
  readonly #surroundings: Surroundings;
  readonly #byUser = new Map<string, Set<Stream>>();

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  /** Opens streams on one connection. Each fails without affecting the others. */
  openAll(caller: Caller, requests: readonly StreamRequest[]): Link {
    if (!Array.isArray(requests) || !requests.every(isWellFormed)) throw invalid('Expected a list of streams.');
    const { streamsPerUser } = this.#surroundings.limits;
    if (requests.length > streamsPerUser) throw tooManyStreams(streamsPerUser);
    const feed = this.#newFeed(caller, RPC);
    for (const [index, request] of requests.entries()) {
      const stream = { feed, index, signal: feed.add(index) };
      void this.#run(stream, request, this.#admit(caller.user, stream, request));
    }
    return feed.link;
  }

  /** Opens one stream. It rejects if the stream is not allowed, so that the response has an error status. */
  async open(caller: Caller, request: StreamRequest): Promise<Link> {
    const feed = this.#newFeed(caller, PLAIN);
    const stream = { feed, index: 0, signal: feed.add(0) };
    try {
      void this.#run(stream, request, Promise.resolve(await this.#admit(caller.user, stream, request)));
      return feed.link;
    } catch (error) {
      feed.link.close();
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
        feed.link.shortenStallTimeout();
      }
  }

  #newFeed(caller: Caller, format: Format): Feed {
    const { host, limits, revocations } = this.#surroundings;
    revocations.mustBeCurrent(caller);
    if (this.isClosed) throw stopping();
    return new Feed(host, format, limits.stallTimeout);
  }

  #register({ id, expiresAt = Infinity }: GatewayUser, stream: Stream): void {
    const { host, quotas } = this.#surroundings;
    const release = quotas.streams.take(id);
    const own = this.#byUser.get(id) ?? new Set();
    this.#byUser.set(id, own.add(stream));
    const expire = (): void => stream.feed.fail(this.#failure(unauthenticated()));
    const cancelExpiry = expiresAt === Infinity ? undefined : host.after(Math.max(0, expiresAt - host.wall()), expire);
    stream.signal.addEventListener('abort', () => {
      cancelExpiry?.();
      release();
      own.delete(stream);
      if (own.size === 0) this.#byUser.delete(id);
    });
  }

  async #admit(user: GatewayUser, stream: Stream, request: StreamRequest): Promise<[StreamRoute, Admitted]> {
    const { host, table, limits } = this.#surroundings;
    this.#register(user, stream);
    const route = table.get(request.group)?.get(request.name);
    if (route === undefined || route.verb === 'ask' || route.verb !== request.verb) throw notFound();
    return [route, await admitStream(host.log, route, user, request, limits.depth)];
  }

  async #run(stream: Stream, request: StreamRequest, admission: Promise<[StreamRoute, Admitted]>): Promise<void> {
    const { feed, index, signal } = stream;
    try {
      const [route, admitted] = await admission;
      await readSource(this.#surroundings.host, route, admitted, {
        signal,
        cursor: request.cursor,
        reportsGaps: false,
        push: (item, { cursor }) => feed.push({ ...item, index, cursor }),
      });
      await feed.push({ index, isDone: true });
    } catch (cause) {
      if (!signal.aborted) await feed.push({ index, error: this.#failure(cause, `${request.group}.${request.name}`) });
    }
  }

  #failure(error: unknown, route = ''): Failure {
    return failureOf(error, this.#surroundings.host.log, route);
  }
}

const isWellFormed = (request: Partial<StreamRequest> | null): boolean =>
  [request?.verb, request?.group, request?.name, request?.key, request?.cursor ?? ''].every(
    (field) => typeof field === 'string',
  );
