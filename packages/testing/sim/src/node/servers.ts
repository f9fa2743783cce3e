/** Lets a `net.Server` listen on the simulated network. */
import net from 'node:net';
import tls from 'node:tls';
import { type Endpoint, systemError } from '../network/endpoint.ts';
import type { Listener } from '../network/network.ts';
import type { SimThread } from './sim-thread.ts';
import { attach, markSecure, parseAddress, portOf } from './sockets.ts';
import { type Call, override, privateField, type StandIns } from './stand-in.ts';
import type { VirtualNode } from './virtual-node.ts';

interface Server extends net.Server {
  _handle: object | null;
  _pipeName: string | undefined;
  _connections: number;
  readonly _unref: boolean;
  readonly allowHalfOpen: boolean;
  readonly pauseOnConnect: boolean;
  readonly keepAlive: boolean;
  /** In seconds. */
  readonly keepAliveInitialDelay: number;
}

export const SERVERS: StandIns = { 'net.Server.listen': listen };

function listen({ node, thread, self: server, original }: Call<Server>, ...args: unknown[]): unknown {
  // Node.js throws ERR_SERVER_ALREADY_LISTEN.
  if (server.listening) return original(...args);
  const [{ host, path, port: given, signal }, onListening] = parseAddress(args);
  const port = path || portOf(given ?? 0) || node.network.freePort();
  const address = host && net.isIP(host) === 0 ? node.network.addressOf(host) : host || '0.0.0.0';
  if (onListening !== undefined) server.once('listening', onListening);
  const unbind = node.network.listen(port, listenerOf(node, server, thread));
  if (unbind === undefined) {
    process.nextTick(() => server.emit('error', systemError('listen', 'EADDRINUSE', `${address}:${port}`)));
    return server;
  }
  const release = thread.hold({ hasRef: () => !server._unref });
  const bound = { address, family: `IPv${net.isIP(address)}`, port };
  const handle = {
    getsockname: path ? undefined : (out: object) => void Object.assign(out, bound),
    ref() {},
    unref() {},
    close() {
      unbind();
      release();
    },
  };
  server._handle = handle;
  server._pipeName = path;
  // A server that a module holds listens again in the next incarnation.
  thread.host.onCrash(() => {
    if (server._handle === handle) server._handle = null;
    if (server._handle === null) server._connections = 0;
  });
  signal?.addEventListener('abort', () => server.close(), { once: true });
  process.nextTick(() => {
    if (server._handle === handle) server.emit('listening');
    orderHttpConnections(server);
  });
  return server;
}

/** Returns a listener that passes its connections to the server. */
export function listenerOf(node: VirtualNode, given: net.Server, thread: SimThread): Listener {
  const server = given as Server;
  const invoke = thread.invoker();
  const accept = (endpoint: Endpoint): void => {
    if (server._connections >= server.maxConnections) return endpoint.close();
    const socket = attach(node, new net.Socket({ allowHalfOpen: server.allowHalfOpen }), endpoint, thread.invoker());
    Object.assign(socket, { server, _server: server });
    endpoints.set(socket, endpoint);
    server._connections++;
    if (server.keepAlive) socket.setKeepAlive(true, 1_000 * server.keepAliveInitialDelay);
    if (server.pauseOnConnect) socket.pause();
    if (server instanceof tls.Server) given.emit('secureConnection', markSecure(socket));
    else server.emit('connection', socket);
  };
  return { thread, accept: (endpoint) => invoke(() => accept(endpoint)) };
}

const endpoints = new WeakMap<net.Socket, Endpoint>();

/** Sets the texts with which diagrams show the packets of an accepted connection. */
export function describePackets(
  socket: net.Socket,
  inbound: Endpoint['describer'],
  outbound: Endpoint['describer'],
): void {
  const endpoint = endpoints.get(socket) as Endpoint;
  endpoint.describer = outbound;
  (endpoint.peer as Endpoint).describer = inbound;
}

/**
 * An HTTP server lists its connections by memory address when it closes them, and expires them by the real clock.
 * Neither is repeatable.
 */
function orderHttpConnections(server: net.Server): void {
  const list = privateField<object>(server, 'http.server.connections');
  if (list === undefined) return;
  const sorted = (method: string) => (): unknown =>
    (Object.getPrototypeOf(list)[method].call(list) as { socket: net.Socket }[])
      .filter(({ socket }) => endpoints.get(socket)?.thread.host.isAlive !== false)
      .sort((a, b) => Number(a.socket.remotePort) - Number(b.socket.remotePort));
  override(list, { all: sorted('all'), idle: sorted('idle'), expired: () => [] });
}
