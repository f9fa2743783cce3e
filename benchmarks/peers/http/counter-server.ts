/**
 * A counter server in a separate process, and the load generator for it. `POST /KEY` increments a counter and replies
 * with its value. A server of conversations also stores the request's body, and its counter is the number of messages.
 * The generator uses raw keep-alive sockets, so that it takes little CPU time from the server.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { type Outcome, timed } from '../../harness/outcome.ts';
import { scratch } from '../../workloads/storage.ts';
import { freePorts } from '../etcd/cluster.ts';

/** Returns the command that starts a server on a loopback port, with its data in `folder`. */
export type ServerCommand = (port: number, folder: string) => readonly string[];

export interface CounterServer {
  /** Sends `count` increments. `handled` is the total by which the counters in the replies have grown. */
  increment(count: number, inFlight: number, nextKey: () => number): Promise<Outcome>;
  /** Appends the body `times` times to each of the first `keys` conversations, in bulk. */
  fill(keys: number, times: number): Promise<void>;
  /** Returns the server's resident anonymous memory in bytes. */
  memory(): number;
  close(): Promise<void>;
}

const GUARD = join(import.meta.dirname, '../etcd/guard.sh');
const START_MILLISECONDS = 20_000;
/** The messages that one request of `fill` appends. */
const FILL_TIMES = 1_000;

/** @param body The body of every request, in ASCII. */
export async function startCounterServer(command: ServerCommand, body = ''): Promise<CounterServer> {
  const [port] = (await freePorts(1)) as [number];
  const { folder } = scratch();
  const guard = spawn('sh', [GUARD, folder, ...command(port, folder)]);
  // The harness warns about any output on stderr, so drop the line that workerd prints when it starts.
  createInterface(guard.stderr).on('line', (line) => line.startsWith('Listening on') || console.error(line));
  const pid = Number(String((await once(guard.stdout, 'data'))[0]));
  (await open(port, performance.now() + START_MILLISECONDS)).destroy();
  const counters = new Map<number, number>();
  return {
    async increment(count, inFlight, nextKey) {
      const sockets = await Promise.all(Array.from({ length: inFlight }, () => open(port, 0)));
      let sent = 0;
      let grown = 0;
      const client = async (socket: Socket): Promise<void> => {
        const post = poster(socket, body);
        while (sent++ < count) {
          const key = nextKey();
          const value = Number(await post(`/key-${key}`));
          const known = counters.get(key) ?? 0;
          grown += Math.max(0, value - known);
          counters.set(key, Math.max(value, known));
        }
      };
      const work = () => Promise.all(sockets.map(client));
      const outcome = await timed(count, work, () => grown);
      for (const socket of sockets) socket.destroy();
      return outcome;
    },
    async fill(keys, times) {
      const socket = await open(port, 0);
      const post = poster(socket, body);
      for (let done = 0; done < times; done += FILL_TIMES)
        for (let key = 0; key < keys; key++) {
          const total = Math.min(done + FILL_TIMES, times);
          const reply = await post(`/key-${key}?times=${total - done}`);
          if (Number(reply) !== total)
            throw new Error(`Expected ${total} messages in conversation ${key}, got ${reply}`);
          counters.set(key, total);
        }
      socket.destroy();
    },
    memory: () => residentBytes(pid).anonymous,
    async close() {
      guard.stdin.end();
      await once(guard, 'exit');
    },
  };
}

/**
 * Returns the resident memory of a process. `mapped` is the pages of mapped files, which are page cache that the kernel
 * can reclaim. Only Linux reports the two separately. Elsewhere, all resident memory counts as anonymous.
 */
export function residentBytes(pid: number): { readonly anonymous: number; readonly mapped: number } {
  if (process.platform !== 'linux')
    return { anonymous: 1_024 * Number(String(execFileSync('ps', ['-o', 'rss=', '-p', String(pid)]))), mapped: 0 };
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const field = (name: string): number => 1_024 * Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(status)?.[1]);
  return { anonymous: field('RssAnon'), mapped: field('RssFile') + field('RssShmem') };
}

async function open(port: number, retryUntil: number): Promise<Socket> {
  for (; ; await setTimeout(25)) {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    try {
      await once(socket, 'connect');
      return socket;
    } catch (error) {
      if (performance.now() > retryUntil) throw error;
    }
  }
}

/** Returns a function that sends one request at a time, and resolves with the body of the response. */
function poster(socket: Socket, body: string): (path: string) => Promise<string> {
  let pending = Promise.withResolvers<string>();
  let received = '';
  socket.setEncoding('latin1').on('data', (chunk: string) => {
    received += chunk;
    const bodyAt = received.indexOf('\r\n\r\n') + 4;
    if (bodyAt < 4) return;
    const length = /^content-length: (\d+)/im.exec(received)?.[1];
    if (!received.startsWith('HTTP/1.1 200') || length === undefined)
      pending.reject(new Error(`The server sent an unexpected response: ${received.slice(0, 200)}`));
    else if (received.length >= bodyAt + Number(length)) pending.resolve(received.slice(bodyAt));
  });
  socket.on('error', (error) => pending.reject(error));
  socket.on('end', () => pending.reject(new Error('The server closed the connection')));
  return (path) => {
    pending = Promise.withResolvers();
    received = '';
    socket.write(`POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`, 'latin1');
    return pending.promise;
  };
}
