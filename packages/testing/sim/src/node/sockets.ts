/**
 * Connects a `net.Socket` to the simulated network. The socket is Node's own object without a real handle, so its
 * stream behavior and timeouts are unchanged. TLS is not simulated: a secure socket carries plain text.
 */
import net from 'node:net';
import { simError } from '../errors.ts';
import { type Endpoint, systemError } from '../network/endpoint.ts';
import type { Invoker } from './sim-thread.ts';
import { type Call, override, privateField, type StandIns } from './stand-in.ts';
import type { VirtualNode } from './virtual-node.ts';

/** The default idle time before Linux sends a keep-alive probe. */
const KEEP_ALIVE_SECONDS = 7_200;

type Done = (error?: Error | null) => void;
type Write = { readonly chunk: string | Uint8Array; readonly encoding: BufferEncoding };

interface SocketInternals {
  connecting: boolean;
  /** Restarts the socket's idle timeout. */
  _unrefTimer(): void;
  _undestroy(): void;
  /** The native HTTP parser, while `node:http` uses the socket. */
  parser?: { remove?(): void; close?(): void } | null;
}

interface AddressOptions {
  readonly host?: string;
  readonly port?: number | string;
  readonly path?: string;
  readonly timeout?: number;
  readonly socket?: unknown;
  readonly signal?: AbortSignal;
}

export const SOCKETS: StandIns = {
  'net.Socket.connect'({ node, thread, self }: Call<net.Socket & SocketInternals>, ...args: unknown[]) {
    // `net.connect` passes its parsed arguments as one array.
    const [options, onConnect] = parseAddress(args.flat());
    const endpoint = node.network.connect(thread, options.host || 'localhost', options.path || portOf(options.port));
    if (onConnect !== undefined) self.once('connect', onConnect);
    if (self.destroyed) self._undestroy();
    self.connecting = true;
    return attach(node, self, endpoint, thread.invoker());
  },
  'tls.connect'({ node }, ...args: unknown[]) {
    const [options, onConnect] = parseAddress(args);
    if (options.socket !== undefined && options.socket !== null) {
      const message = 'Cannot start TLS on an existing socket in a simulated run. Connect without a proxy or STARTTLS.';
      node.fail(simError('TROUPE_SIM_NETWORK', message));
    }
    const socket = markSecure(net.connect(options as net.NetConnectOpts));
    if (onConnect !== undefined) socket.once('secureConnect', onConnect);
    return socket.once('connect', () => process.nextTick(() => socket.emit('secureConnect')));
  },
};

/** Parses the arguments of `connect` and `listen`: a port and a host, a path, or options, and then a callback. */
export function parseAddress(args: readonly unknown[]): [AddressOptions, (() => void) | undefined] {
  const [first, second] = args;
  const isPath = typeof first === 'string' && Number.isNaN(Number(first));
  const port = typeof first === 'string' || typeof first === 'number' ? first : undefined;
  const positional = isPath ? { path: first } : { port, host: typeof second === 'string' ? second : undefined };
  const options = Object.assign(positional, ...args.filter((argument) => typeof argument === 'object'));
  return [options, args.find((argument) => typeof argument === 'function') as () => void];
}

/** @throws ERR_SOCKET_BAD_PORT, as Node.js does. */
export function portOf(given: unknown): number {
  return new net.SocketAddress({ port: Number(given) }).port;
}

/** Adds the members of `TLSSocket` that HTTP libraries use. */
export function markSecure(socket: net.Socket): net.Socket {
  return Object.assign(socket, {
    encrypted: true,
    authorized: true,
    alpnProtocol: false,
    getPeerCertificate: () => ({}),
    getProtocol: () => 'TLSv1.3',
    isSessionReused: () => false,
  });
}

/** Makes the socket read from and write to the endpoint. */
export function attach(node: VirtualNode, given: net.Socket, endpoint: Endpoint, invoke: Invoker): net.Socket {
  const socket = given as net.Socket & SocketInternals;
  // The sockets of a dead thread are never closed. Their parsers would keep the whole run in memory.
  node.afterRun.add(() => {
    socket.parser?.remove?.();
    socket.parser?.close?.();
  });
  let isReferenced = true;
  const release = endpoint.thread.hold({ hasRef: () => isReferenced });
  const reference = (value: boolean) => (): net.Socket => {
    isReferenced = value;
    return socket;
  };
  const write = (writes: readonly Write[], done: Done): void => {
    socket._unrefTimer();
    const parts = writes.map(({ chunk, encoding }) =>
      typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk,
    );
    endpoint.write(Buffer.concat(parts), done);
  };
  override(socket, {
    _read: () => endpoint.resume(),
    _write: (chunk: Write['chunk'], encoding: BufferEncoding, done: Done) => write([{ chunk, encoding }], done),
    _writev: write,
    _final: (done: Done) => endpoint.write(null, done),
    _destroy(error: Error | null, done: Done) {
      release();
      endpoint.close();
      net.Socket.prototype._destroy.call(socket, error, done);
    },
    // Without a handle, Node.js omits the argument of the `close` event.
    emit: (event: string, ...args: unknown[]) =>
      Reflect.apply(net.Socket.prototype.emit, socket, [
        event,
        ...(event === 'close' ? [socket.errored !== null] : args),
      ]),
    resetAndDestroy() {
      endpoint.close(true);
      return socket.destroy();
    },
    _getsockname: () => endpoint.address,
    _getpeername: () => endpoint.peer?.address ?? {},
    ref: reference(true),
    unref: reference(false),
    get pending() {
      return socket.connecting || socket.destroyed;
    },
    get bytesRead() {
      return endpoint.bytesRead;
    },
    get bytesWritten() {
      return endpoint.bytesWritten;
    },
  });
  endpoint.owner = {
    invoke,
    onConnect() {
      socket.connecting = false;
      socket._unrefTimer();
      socket.emit('connect');
      socket.emit('ready');
    },
    onData(bytes) {
      socket._unrefTimer();
      const hasCapacity = socket.push(bytes);
      // A socket emits `end` even if the application does not read from it.
      if (bytes === null) socket.read(0);
      return hasCapacity;
    },
    keepAliveDelay: () =>
      privateField(socket, 'kSetKeepAlive')
        ? 1_000 * (privateField<number>(socket, 'kSetKeepAliveInitialDelay') || KEEP_ALIVE_SECONDS)
        : undefined,
    onReset: (code) =>
      socket.destroy(
        socket.connecting ? systemError('connect', 'ECONNREFUSED', endpoint.target) : systemError('read', code),
      ),
  };
  return socket;
}
