/** A TCP proxy on loopback, with which a test cuts a process or a server off the network. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** A running proxy. Dispose it to close its port and connections. */
export interface LoopbackProxy extends AsyncDisposable {
  /** The address to connect to, as `127.0.0.1:port`. */
  readonly url: string;
  /** Discards all traffic without closing any connection, as a network partition does. */
  cut(): void;
  /** Ends a cut. The connections that lost data are closed, so their clients reconnect. */
  heal(): void;
  /** Answers the next `count` connections with a TCP reset. */
  reset(count: number): void;
  /** Holds back the server's greeting on each new connection for this many milliseconds, as a busy server would. */
  delay(milliseconds: number): void;
  /** The number of connections that it forwards now. */
  readonly connections: number;
}

/**
 * Starts a proxy that forwards connections to a loopback port.
 *
 * @param target The address of the server, as `127.0.0.1:port`.
 */
export async function startProxy(target: string): Promise<LoopbackProxy> {
  const port = Number(target.slice(target.lastIndexOf(':') + 1));
  const sockets = new Set<Socket>();
  let isCut = false;
  let resetsLeft = 0;
  let delay = 0;
  const forward = (from: Socket, to: Socket): void => {
    sockets.add(from);
    from.on('data', (bytes) => {
      if (!isCut && !to.write(bytes)) from.pause();
    });
    to.on('drain', () => from.resume());
    from.on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      if (!isCut) to.end();
    });
  };
  const closeAll = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer({ noDelay: true }, (client) => {
    if (resetsLeft > 0) {
      resetsLeft--;
      client.resetAndDestroy();
      return;
    }
    const upstream = connect({ host: '127.0.0.1', port, noDelay: true });
    forward(client, upstream);
    forward(upstream, client);
    if (delay === 0) return;
    upstream.pause();
    setTimeout(() => upstream.resume(), delay).unref();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    cut() {
      isCut = true;
    },
    heal() {
      if (isCut) closeAll();
      isCut = false;
    },
    reset(count) {
      resetsLeft = count;
    },
    delay(milliseconds) {
      delay = milliseconds;
    },
    get connections() {
      return Math.floor(sockets.size / 2);
    },
    async [Symbol.asyncDispose]() {
      closeAll();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
