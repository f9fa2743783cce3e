/**
 * Sends an upgrade through the server's request listener as an ordinary GET, so that it passes the same middleware and
 * guards. The handshake is completed only if the request reaches the gateway. Any other response goes to the client.
 */

import { type IncomingMessage, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { optionInvalid } from '@troupe/actors';
import { SOCKET_PROTOCOL } from '../contract.ts';
import type { WebSocket } from '../session/sockets.ts';
import { urlOf } from './node-http.ts';
import type { Responder } from './responder.ts';

/** The part of `ws` that the gateway uses. */
type WebSocketServer = new (
  options: object,
) => {
  handleUpgrade(request: IncomingMessage, socket: Socket, head: Buffer, onOpen: (socket: WebSocket) => void): void;
  on(event: 'headers', listener: (lines: string[], request: IncomingMessage) => void): void;
};

/** Node.js records here which response is writing to a connection. */
type HttpSocket = Socket & { readonly _httpMessage?: ServerResponse | null };
/** The listener of a gateway has `isOwn`, so that several gateways can share a server. */
type Listener = { readonly isOwn?: (request: IncomingMessage) => boolean };

export function listenForUpgrades(responder: Responder, server: Server, Sockets: WebSocketServer): void {
  if (typeof server?.listenerCount !== 'function') throw optionInvalid('the server', 'one from node:http', server);
  if (typeof Sockets?.prototype?.handleUpgrade !== 'function')
    throw optionInvalid('WebSocketServer', "the class from the package 'ws'", Sockets);
  const { sockets } = responder;
  const handshakes = new Sockets({
    noServer: true,
    clientTracking: false,
    autoPong: false,
    maxPayload: sockets.messageBytesMax,
    handleProtocols: () => SOCKET_PROTOCOL,
  });
  const cookies = new WeakMap<IncomingMessage, string[]>();
  handshakes.on('headers', (lines, request) => lines.push(...(cookies.get(request) ?? [])));
  const isOwn = (request: IncomingMessage): boolean =>
    isHandshake(request) && responder.sessionGroupOf(urlOf(request)) !== undefined;
  const hasListener = (request: IncomingMessage): boolean =>
    server.listeners('upgrade').some((listener) => (listener as Listener).isOwn?.(request) ?? true);
  const selector = server as { shouldUpgradeCallback?: (request: IncomingMessage) => boolean };
  const { shouldUpgradeCallback: shouldUpgrade } = selector;
  // Without a listener, Node.js serves other upgrades, such as those to h2c, as ordinary requests. That must not change.
  selector.shouldUpgradeCallback = (request) =>
    isOwn(request) || (hasListener(request) && shouldUpgrade?.call(server, request) !== false);

  function onUpgrade(request: IncomingMessage, socket: HttpSocket, head: Buffer): void {
    socket.on('error', () => socket.destroy());
    if (!isOwn(request)) {
      if (!hasListener(request)) socket.destroy();
      return;
    }
    // The connection's previous response has not ended, so no status can be sent.
    if (socket._httpMessage) return socket.destroySoon();
    const forget = sockets.expect(request.headers['sec-websocket-key'], responder.epoch, (onOpen) =>
      divertResponse(socket, (lines) => {
        cookies.set(
          request,
          lines.filter((line) => /^set-cookie:/i.test(line)),
        );
        handshakes.handleUpgrade(request, socket, head, onOpen);
      }),
    );
    socket.once('close', forget);
    restoreAuthorization(request);
    const { bytesWritten } = socket;
    queueMicrotask(() => {
      // Another listener has answered the upgrade, or is routing it as @fastify/websocket does.
      if (socket._httpMessage || !socket.writable || socket.bytesWritten !== bytesWritten) return;
      try {
        const response = new ServerResponse(request);
        response.shouldKeepAlive = false;
        response.once('finish', () => socket.destroySoon()).assignSocket(socket);
        server.emit('request', request, response);
      } catch (error) {
        responder.logFailure(error, 'upgrade');
        socket.destroy();
      }
    });
  }
  sockets.isAvailable = true;
  server.prependListener('upgrade', Object.assign(onUpgrade, { isOwn }));
}

const isHandshake = ({ method, headers }: IncomingMessage): boolean =>
  method === 'GET' &&
  headers.upgrade?.toLowerCase() === 'websocket' &&
  headers.host !== undefined &&
  (headers['transfer-encoding'] ?? headers['content-length'] ?? '0') === '0';

/**
 * Takes a connection from its response. Middleware sees that response finish when the connection closes.
 *
 * @param onHead Receives the lines of the response's head, to which middleware adds cookies until it is written.
 */
function divertResponse(socket: HttpSocket, onHead: (lines: string[]) => void): void {
  const response = socket._httpMessage;
  if (!response) return onHead([]);
  let hasHead = false;
  const sink = new Writable({
    write(chunk: Buffer, _encoding, done) {
      if (hasHead || socket.destroyed) return done();
      hasHead = true;
      socket.once('close', () => done());
      onHead(String(chunk).split('\r\n\r\n', 1).join().split('\r\n'));
    },
  });
  response.detachSocket(socket);
  response.once('finish', () => sink.destroy()).assignSocket(sink as Socket);
}

/** A browser cannot set the headers of an upgrade. No other header is restored, because a proxy may have removed it. */
function restoreAuthorization({ headers, rawHeaders }: IncomingMessage): void {
  const [, encoded] = headers['sec-websocket-protocol']?.split(`${SOCKET_PROTOCOL}.`) ?? [];
  if (encoded === undefined || headers.authorization !== undefined) return;
  const authorization = Buffer.from(encoded, 'hex').toString('latin1');
  // Middleware relies on the HTTP parser to keep control characters out of headers.
  if (/[^\t -~\x80-\xff]/.test(authorization)) return;
  headers.authorization = authorization;
  rawHeaders.push('authorization', authorization);
}
