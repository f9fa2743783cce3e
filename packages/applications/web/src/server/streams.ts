/** The streams of plain routes. They keep nothing between connections. */

import { isSamePayload } from '@troupe/actors/internal';
import { PERMISSION_LIFETIME, type StreamRequest } from '../contract.ts';
import { stopping, unauthenticated, webError } from '../errors.ts';
import type { Admitted, GatewayUser, StreamRoute } from '../routes/route.ts';
import type { Surroundings } from '../session/session.ts';
import { failureOf } from './failures.ts';
import { Feed } from './feed.ts';
import type { Link } from './link.ts';
import type { Caller } from './revocations.ts';
import { admitStream, pause, readSource, withCheckTimeout } from './source.ts';

interface Stream {
  readonly feed: Feed;
  readonly route: StreamRoute;
  readonly request: StreamRequest;
  /** Set while the stream is authorized again. Its values wait meanwhile. */
  check?: Promise<void> | undefined;
}

export class Streams {
  isClosed = false;
  readonly #surroundings: Surroundings;
  readonly #byUser = new Map<string, Set<Stream>>();

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  /** Opens a stream. It rejects if the stream is not allowed, so that the response has an error status. */
  async open(caller: Caller, route: StreamRoute, request: StreamRequest): Promise<Link> {
    const { host, limits, revocations } = this.#surroundings;
    revocations.mustBeCurrent(caller);
    if (this.isClosed) throw stopping();
    const feed = new Feed(host, limits.stallTimeout);
    const stream = { feed, route, request };
    try {
      this.#register(caller.user, stream);
      const admitted = await admitStream(host.log, route, caller.user, request, limits.depth);
      void this.#run(stream, admitted);
      void this.#keepChecking(stream, caller, admitted);
      return feed.link;
    } catch (error) {
      feed.link.close();
      throw error;
    }
  }

  disconnect(userId: string): void {
    for (const stream of this.#byUser.get(userId) ?? []) this.#fail(stream, unauthenticated());
  }

  close(): void {
    this.isClosed = true;
    for (const streams of this.#byUser.values())
      for (const stream of streams) {
        this.#fail(stream, stopping());
        stream.feed.link.shortenStallTimeout();
      }
  }

  #register({ id, expiresAt = Infinity }: GatewayUser, stream: Stream): void {
    const { host, quotas } = this.#surroundings;
    const release = quotas.streams.take(id);
    const own = this.#byUser.get(id) ?? new Set();
    this.#byUser.set(id, own.add(stream));
    const expire = (): void => this.#fail(stream, unauthenticated());
    const cancelExpiry = expiresAt === Infinity ? undefined : host.after(Math.max(0, expiresAt - host.wall()), expire);
    stream.feed.signal.addEventListener('abort', () => {
      cancelExpiry?.();
      release();
      own.delete(stream);
      if (own.size === 0) this.#byUser.delete(id);
    });
  }

  async #run(stream: Stream, admitted: Admitted): Promise<void> {
    const { feed, route, request } = stream;
    try {
      await readSource(this.#surroundings.host, route, admitted, {
        signal: feed.signal,
        cursor: request.cursor,
        reportsGaps: false,
        async push(item, { cursor }) {
          if (stream.check !== undefined) await stream.check;
          await feed.push({ ...item, cursor });
        },
      });
      feed.close({ isDone: true });
    } catch (error) {
      this.#fail(stream, error);
    }
  }

  /** Checks the stream's own request again, because a reader such as curl does not reconnect. */
  async #keepChecking(stream: Stream, caller: Caller, first: Admitted): Promise<void> {
    const { host, limits } = this.#surroundings;
    const { feed, route, request } = stream;
    async function check(): Promise<void> {
      const user = await caller.authenticate();
      if (user.id !== first.user.id) throw unauthenticated();
      const { payload } = await admitStream(host.log, route, user, request, limits.depth);
      if (!isSamePayload(first.payload, payload))
        throw webError(
          'TROUPE_WEB_UNAVAILABLE',
          'The payload changed when the stream was authorized again. Open it again.',
        );
    }
    while (true) {
      await pause(host, PERMISSION_LIFETIME, feed.signal);
      if (feed.signal.aborted) return;
      stream.check = withCheckTimeout(host, limits, check(), request).catch((error) => this.#fail(stream, error));
      await stream.check;
      stream.check = undefined;
    }
  }

  #fail({ feed, request: { group, name } }: Stream, error: unknown): void {
    if (!feed.signal.aborted) feed.close({ error: failureOf(error, this.#surroundings.host.log, `${group}.${name}`) });
  }
}
