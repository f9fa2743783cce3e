/** Finds loopback ports for servers that cannot choose their own. */

import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/**
 * This range is below the ephemeral ports of Linux, macOS and Windows. The system could give an ephemeral port to a
 * proxy or an outgoing connection before the server binds it, or while the server restarts.
 */
const PORT_MIN = 12_000;
const PORT_MAX = 32_000;

/** Returns distinct loopback ports on which no program listens. */
export async function freePorts(count: number): Promise<number[]> {
  const held = new Map<number, Server>();
  try {
    while (held.size < count) {
      const port = randomInt(PORT_MIN, PORT_MAX);
      const server = createServer().listen(port, '127.0.0.1');
      try {
        await once(server, 'listening');
        held.set(port, server);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
      }
    }
    return [...held.keys()];
  } finally {
    await Promise.all([...held.values()].map((server) => once(server.close(), 'close')));
  }
}
