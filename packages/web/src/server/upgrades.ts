/**
 * Sends an upgrade through the server's request listener as an ordinary GET, so that it passes the same middleware and
 * guards. The handshake is completed only if the request reaches the gateway. Any other response goes to the client.
 */

import { type IncomingMessage, type Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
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
};

export function listenForUpgrades(responder: Responder, server: Server, Sockets: WebSocketServer): void {
  if (typeof server?.listenerCount !== 'function') throw optionInvalid('the server', 'one from node:http', server);
  if (typeof Sockets?.prototype?.handleUpgrade !== 'function')
    throw optionInvalid('WebSocketServer', "the class from the package 'ws'", Sockets);
  const { sockets } = responder;
  const handshakes = new Sockets({
    noServer: true,
    clientTracking: false,
    maxPayload: sockets.messageBytesMax,
    handleProtocols: () => SOCKET_PROTOCOL,
  });
  const isOwn = (request: IncomingMessage): boolean => urlOf(request).pathname === responder.sessionPath;
  const isAlone = (): boolean => server.listenerCount('upgrade') === 1;
  const selector = server as { shouldUpgradeCallback?: (request: IncomingMessage) => boolean };
  const { shouldUpgradeCallback: shouldUpgrade } = selector;
  // Without a listener, Node.js serves other upgrades, such as those to h2c, as ordinary requests. That must not change.
  selector.shouldUpgradeCallback = (request) =>
    isOwn(request) || (!isAlone() && shouldUpgrade?.call(server, request) !== false);
  sockets.isAvailable = true;
  server.on('upgrade', (request: IncomingMessage, socket: Socket, head: Buffer) => {
    if (!isOwn(request)) return void (isAlone() && socket.destroy());
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    const end = (): void => socket.destroySoon();
    response.once('finish', end);
    socket.on('error', () => socket.destroy());
    const forget = sockets.expect(request.headers['sec-websocket-key'], (onOpen) => {
      response.off('finish', end).detachSocket(socket);
      handshakes.handleUpgrade(request, socket, head, onOpen);
    });
    socket.once('close', forget);
    restoreAuthorization(request);
    server.emit('request', request, response);
  });
}

/** A browser cannot set the headers of an upgrade. No other header is restored, because a proxy may have removed it. */
function restoreAuthorization({ headers, rawHeaders }: IncomingMessage): void {
  const [, encoded] = headers['sec-websocket-protocol']?.split(`${SOCKET_PROTOCOL}.`) ?? [];
  if (encoded === undefined || headers.authorization !== undefined) return;
  headers.authorization = Buffer.from(encoded, 'hex').toString('latin1');
  rawHeaders.push('authorization', headers.authorization);
}
