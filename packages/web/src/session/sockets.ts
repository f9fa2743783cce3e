/** Carries the frames and messages of sessions on WebSockets, through oRPC's adapter. */

import { os } from '@orpc/server';
import { RPCHandler } from '@orpc/server/websocket';
import { threshold } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import { type Message, SOCKET_AGE_MAX } from '../contract.ts';
import { webError } from '../errors.ts';
import type { GatewayUser } from '../routes/route.ts';
import { parseJson } from '../server/body.ts';
import { failureOf } from '../server/failures.ts';
import type { GatewayRequest, Limits } from '../server/options.ts';
import type { Exchanges } from './exchanges.ts';
import type { Link } from './link.ts';

/** The part of a socket of `ws` that the gateway uses. */
export interface WebSocket {
  readonly bufferedAmount: number;
  send(data: unknown): void;
  close(): void;
  terminate(): void;
  on(event: 'message', listener: (data: Buffer) => void): void;
  on(event: 'close' | 'error', listener: () => void): void;
}

type Handshake = (onOpen: (socket: WebSocket) => void) => void;

interface Connection {
  readonly socket: WebSocket;
  readonly request: GatewayRequest;
  readonly userId: string;
  readonly links: Set<Link>;
  /** The frames whose responses have not ended. */
  frames: number;
  /** Whether the socket takes no more frames, and closes after its last response. */
  isRetired: boolean;
}

/** A client has one frame in flight, and the responses that it has replaced end promptly. */
const FRAMES_MAX = threshold('web.sockets.framesMax', 8, [1, 2]);
/** A socket that has this many unsent bytes takes no frame, which could make it send them again. */
const UNSENT_MAX = threshold('web.sockets.unsentMax', 2 ** 25, [0]);
/** How long a closing socket may take to send what it has, in milliseconds. */
const CLOSE_TIMEOUT = 1_000;

export class Sockets {
  /** Whether a server passes upgrades on. */
  isAvailable = false;
  readonly #host: ClientHost;
  readonly #limits: Limits;
  readonly #exchanges: Exchanges;
  readonly #authenticate: (request: GatewayRequest) => Promise<GatewayUser>;
  /** The upgrades that are on their way through the application's guards, by their `Sec-WebSocket-Key`. */
  readonly #expected = new Map<string | undefined, Handshake>();
  readonly #connections = new Set<Connection>();
  readonly #handler = new RPCHandler<{ connection: Connection }>({
    session: os
      .$context<{ connection: Connection }>()
      .handler(({ context, input, signal }) => this.#respond(context.connection, mustBeText(input), signal)),
  });

  constructor(
    host: ClientHost,
    limits: Limits,
    exchanges: Exchanges,
    authenticate: (request: GatewayRequest) => Promise<GatewayUser>,
  ) {
    this.#host = host;
    this.#limits = limits;
    this.#exchanges = exchanges;
    this.#authenticate = authenticate;
  }

  /** A frame is a string within a message, where escapes can double it. */
  get messageBytesMax(): number {
    return 2 * this.#limits.bodyBytes + 1_024;
  }

  /** Returns the function that forgets the upgrade. */
  expect(key: string | undefined, handshake: Handshake): () => void {
    if (key !== undefined && !this.#expected.has(key)) this.#expected.set(key, handshake);
    return () => void (this.#expected.get(key) === handshake && this.#expected.delete(key));
  }

  /** Completes the handshake, if the request is an upgrade. */
  accept(request: GatewayRequest, { id: userId }: GatewayUser): boolean {
    const key = request.headers['sec-websocket-key'];
    const handshake = this.#expected.get(key);
    this.#expected.delete(key);
    handshake?.((socket) => this.#serve({ socket, request, userId, links: new Set(), frames: 0, isRetired: false }));
    return handshake !== undefined;
  }

  disconnect(userId: string): void {
    for (const connection of this.#connections) if (connection.userId === userId) this.#retire(connection);
  }

  close(): void {
    this.isAvailable = false;
    for (const connection of this.#connections) this.#retire(connection);
  }

  #serve(connection: Connection): void {
    const { socket } = connection;
    const cancelTimer = this.#host.after(2 * SOCKET_AGE_MAX, () => this.#retire(connection));
    this.#connections.add(connection);
    socket.on('error', () => socket.terminate());
    socket.on('message', (data) => {
      const isOverrun = connection.frames >= FRAMES_MAX.value || socket.bufferedAmount > UNSENT_MAX.value;
      if (isOverrun) return socket.terminate();
      connection.frames++;
      this.#handler
        .message(socket as never, data.toString(), { context: { connection } })
        .catch(() => socket.terminate())
        .finally(() => --connection.frames === 0 && connection.isRetired && this.#retire(connection));
    });
    socket.on('close', () => {
      cancelTimer();
      this.#connections.delete(connection);
      this.#handler.close(socket as never);
      for (const link of connection.links) link.close();
    });
    if (!this.isAvailable) this.#retire(connection);
  }

  #retire(connection: Connection): void {
    connection.isRetired = true;
    if (connection.frames > 0) return;
    connection.socket.close();
    // A peer that does not answer would delay `server.close`, and the host's timers stop with its system.
    const terminate = (): void => connection.socket.terminate();
    const cancelHook = this.#host.onEnd(terminate);
    this.#host.after(CLOSE_TIMEOUT, () => {
      cancelHook();
      terminate();
    });
  }

  async *#respond(connection: Connection, text: string, signal: AbortSignal | undefined): AsyncGenerator<string> {
    let link: Link;
    try {
      if (connection.isRetired || Buffer.byteLength(text) > this.#limits.bodyBytes)
        throw webError('TROUPE_WEB_UNAVAILABLE', 'The socket does not take this frame. Send it as a request.');
      link = await this.#exchanges.open(await this.#authenticate(connection.request), parseJson(text), true);
    } catch (error) {
      yield JSON.stringify({ error: failureOf(error, this.#host.log, 'session') } satisfies Message);
      return;
    }
    connection.links.add(link);
    try {
      if (!signal?.aborted) yield* link.messages('', '');
    } finally {
      connection.links.delete(link);
      link.close();
    }
  }
}

/** oRPC would also pass on a file, or a stream of the client's that it buffers without a limit. */
function mustBeText(input: unknown): string {
  if (typeof input === 'string') return input;
  throw webError('TROUPE_WEB_REQUEST_INVALID', 'Expected a frame.');
}
