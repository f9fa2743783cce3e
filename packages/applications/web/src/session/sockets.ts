/** Carries the frames and messages of sessions on WebSockets. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { threshold } from '@troupe/protocol/internal';
import { type Message, PERMISSION_LIFETIME } from '../contract.ts';
import { invalid, webError } from '../errors.ts';
import { parseJson } from '../server/body.ts';
import { failureOf } from '../server/failures.ts';
import type { Link } from '../server/link.ts';
import type { GatewayRequest } from '../server/options.ts';
import type { Caller } from '../server/revocations.ts';
import type { Exchanges } from './exchanges.ts';
import type { Surroundings } from './session.ts';

/** The part of a socket of `ws` that the gateway uses. */
export interface WebSocket {
  readonly bufferedAmount: number;
  send(data: string, onSent?: () => void): void;
  pong(data: Buffer): void;
  close(): void;
  terminate(): void;
  on(event: 'message' | 'ping', listener: (data: Buffer) => void): void;
  on(event: 'close' | 'error', listener: () => void): void;
}

type Handshake = (onOpen: (socket: WebSocket) => void) => void;

interface Connection {
  readonly socket: WebSocket;
  /** The group in the path of the upgrade. */
  readonly group: string;
  readonly openedAt: number;
  readonly caller: Caller;
  /** Restores the async context that the application's middleware gave the upgrade. */
  readonly inContext: <T>(work: () => T) => T;
  readonly links: Set<Link>;
  /** The frames whose responses have not ended. */
  frames: number;
  /** Whether the socket takes no more frames, and closes after its last response. */
  isRetired: boolean;
}

/** A client has one frame in flight, and the responses that it has replaced end promptly. */
const FRAMES_MAX = threshold('web.sockets.framesMax', 8, [1, 2]);
const ID_LENGTH_MAX = 64;
/** How long a closing socket may take to send what it has, in milliseconds. */
const CLOSE_TIMEOUT = 1_000;

export class Sockets {
  /** Whether a server passes upgrades on. */
  isAvailable = false;
  readonly #surroundings: Surroundings;
  readonly #exchanges: Exchanges;
  /** The upgrades that are on their way through the application's guards, by their `Sec-WebSocket-Key`. */
  readonly #expected = new Map<string | undefined, { readonly handshake: Handshake; readonly epoch: number }>();
  readonly #connections = new Set<Connection>();

  constructor(surroundings: Surroundings, exchanges: Exchanges) {
    this.#surroundings = surroundings;
    this.#exchanges = exchanges;
  }

  /** A frame is a string within a message, where escapes can double it. */
  get messageBytesMax(): number {
    return 2 * this.#surroundings.limits.bodyBytes + 1_024;
  }

  /** Returns the function that forgets the upgrade. @param epoch The epoch of revocations at its arrival. */
  expect(key: string | undefined, epoch: number, handshake: Handshake): () => void {
    if (key !== undefined && !this.#expected.has(key)) this.#expected.set(key, { handshake, epoch });
    return () => {
      if (this.#expected.get(key)?.handshake === handshake) this.#expected.delete(key);
    };
  }

  /** Completes the handshake, if the request is an upgrade. */
  accept(request: GatewayRequest, { user, authenticate }: Caller, group: string): boolean {
    const key = request.headers['sec-websocket-key'];
    const expected = this.#expected.get(key);
    if (expected === undefined) return false;
    this.#expected.delete(key);
    const caller = { user, authenticate, epoch: expected.epoch };
    const openedAt = this.#surroundings.host.now();
    const rest = { group, openedAt, caller, inContext: AsyncLocalStorage.snapshot(), frames: 0, isRetired: false };
    expected.handshake((socket) => this.#serve({ socket, links: new Set(), ...rest }));
    return true;
  }

  disconnect(userId: string): void {
    for (const connection of this.#connections) if (connection.caller.user.id === userId) this.#retire(connection);
  }

  close(): void {
    this.isAvailable = false;
    for (const connection of this.#connections) this.#retire(connection);
  }

  #serve(connection: Connection): void {
    const { socket } = connection;
    const cancelTimer = this.#surroundings.host.after(PERMISSION_LIFETIME, () => this.#retire(connection));
    this.#connections.add(connection);
    socket.on('error', () => socket.terminate());
    // Automatic answers would pile up for a peer that does not read.
    socket.on('ping', (data) => socket.bufferedAmount === 0 && socket.pong(data));
    socket.on('message', (data) => {
      if (connection.frames >= FRAMES_MAX.value) return socket.terminate();
      connection.frames++;
      connection
        .inContext(() => this.#respond(connection, data))
        .catch(() => socket.terminate())
        .finally(() => --connection.frames === 0 && connection.isRetired && this.#retire(connection));
    });
    socket.on('close', () => {
      cancelTimer();
      this.#connections.delete(connection);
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
    const cancelHook = this.#surroundings.host.onEnd(terminate);
    this.#surroundings.host.after(CLOSE_TIMEOUT, () => {
      cancelHook();
      terminate();
    });
  }

  /** Rejects if the data is not a frame in an envelope. */
  async #respond(connection: Connection, data: Buffer): Promise<void> {
    const { i: id, p: request } = JSON.parse(data.toString());
    if (typeof id !== 'string' || id.length > ID_LENGTH_MAX || typeof request.b.json !== 'string')
      throw invalid('Expected a frame.');
    const send = (event: object): Promise<void> =>
      new Promise((resolve) => connection.socket.send(JSON.stringify({ i: id, t: 3, p: event }), resolve));
    connection.socket.send(JSON.stringify({ i: id, p: { h: { 'content-type': 'text/event-stream' } } }));
    for await (const json of this.#messages(connection, request.b.json)) await send({ e: 'message', d: { json } });
    await send({ e: 'done' });
  }

  async *#messages(connection: Connection, text: string): AsyncGenerator<string> {
    let link: Link;
    try {
      if (connection.isRetired || Buffer.byteLength(text) > this.#surroundings.limits.bodyBytes)
        throw webError('TROUPE_WEB_UNAVAILABLE', 'The socket does not take this frame. Send it as a request.');
      const { caller, group, openedAt } = connection;
      const user = await caller.authenticate();
      const age = this.#surroundings.host.now() - openedAt;
      link = await this.#exchanges.open({ ...caller, user }, parseJson(text), { group, age, canUpgrade: true });
    } catch (error) {
      yield JSON.stringify({ error: failureOf(error, this.#surroundings.host.log, 'session') } satisfies Message);
      return;
    }
    connection.links.add(link);
    link.onStall = () => connection.socket.terminate();
    try {
      if (this.#connections.has(connection)) yield* link.messages();
    } finally {
      connection.links.delete(link);
      link.close();
    }
  }
}
