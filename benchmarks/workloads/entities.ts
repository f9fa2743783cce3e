import type { Bench } from '../harness/outcome.ts';
import { type ServerCommand, startCounterServer } from '../peers/http/counter-server.ts';
import { cost, rate, type Workload } from './workload.ts';

export const KEYS = 1_000;
/** The limit on active entities while the number of stored keys grows. */
export const ACTIVE_MAX = 10_000;
const IN_FLIGHT = 64;
const CONVERSATIONS = 64;
const MESSAGES_HELD = 10_000;
const MESSAGE = 'Lorem ipsum dolor sit amet. '.repeat(15).slice(0, 400);

const overHttp = (inFlight: number): string =>
  `Increments of 1,000 counters over HTTP on loopback, with ${inFlight} in flight. Each is synced to disk before its response.`;

function memoryWith(name: string, keys: string): Workload {
  return {
    name: `memory-${name}`,
    about: `The memory of a process that has written ${keys} keys and keeps at most 10,000 active: its JavaScript heap after garbage collection, its resident anonymous memory, and its resident mapped files. Mapped files include the store and the Node.js binary. They are page cache, which the kernel can reclaim.`,
    results: ['heap', 'anonymous', 'mapped'].map((kind) => cost(`${kind}-${name}`, 'MiB')),
    count: ACTIVE_MAX,
    fixed: true,
  };
}

/** Durable entities: counters, conversations and accounts. */
export const ENTITIES: readonly Workload[] = [
  {
    name: 'http-increment-64',
    about: `${overHttp(64)} \`server-memory\` is the resident anonymous memory of the whole server process.`,
    results: [rate('http-increment-64', 'requests/s'), cost('server-memory', 'MiB')],
    count: 100_000,
    // V8 is still compiling the server after 20,000 requests.
    warmsAfter: 30_000,
  },
  {
    name: 'http-increment-1',
    about: overHttp(1),
    results: [rate('http-increment-1', 'requests/s')],
    count: 10_000,
    warmsAfter: 3_000,
  },
  {
    name: 'http-append-64',
    about:
      'Appends of 400-byte messages over HTTP on loopback, with 64 in flight, to 64 conversations that each start with 10,000. Each is synced to disk before its response.',
    results: [rate('http-append-64', 'requests/s')],
    count: 50_000,
    warmsAfter: 3_000,
  },
  {
    name: 'fan-out-1000',
    about:
      "The server's CPU time for each delivery of a 100-byte event to 1,000 followers of one log, each on its own HTTP connection. The next event is appended when all have the last one.",
    results: [cost('fan-out-1000', 'µs')],
    count: 100,
    warmsAfter: 30,
  },
  {
    name: 'view-1000',
    about:
      "The server's CPU time for each delivery of a view with two numbers to 1,000 followers, when the entity's state has 1,000 cards. The next change is made when all have the last one.",
    results: [cost('view-1000', 'µs')],
    count: 100,
    warmsAfter: 30,
  },
  {
    name: 'active-bytes',
    about:
      "The growth of a warmed-up server's resident anonymous memory, divided by the keys that it has activated. It starts with 1,000 keys and gets new ones for the length of each sample, so a faster server ends with more. No garbage collection is forced.",
    results: [cost('active-bytes', 'bytes')],
    count: 5_000,
  },
  {
    name: 'increment-256',
    about: 'Increments of 1,000 counters from the same process, with 256 in flight. Each is synced before its reply.',
    results: [rate('increment-256', 'asks/s')],
    count: 500_000,
    warmsAfter: 50_000,
  },
  {
    name: 'transfer-256',
    about:
      'Transfers among 1,000 accounts from the same process, with 256 in flight. Each is a durable debit and a reliable tell that credits another account. Every account pays 16 others in turn. The time includes all credits.',
    results: [rate('transfer-256', 'transfers/s')],
    count: 200_000,
    warmsAfter: 20_000,
  },
  {
    name: 'serial-share',
    about:
      "The main thread's share of the process's CPU time, while four worker nodes each keep 64 durable increments in flight. The main thread writes the store for all nodes, so the inverse of its share is the most CPU cores that saves can use.",
    results: [cost('serial-share', 'share'), cost('serial-share-cpu', 'µs')],
    count: 200_000,
    warmsAfter: 100_000,
  },
  {
    name: 'activation',
    about: 'The mean time to read a passivated entity, one at a time. Its record is in the page cache.',
    results: [cost('activation', 'µs')],
    count: 50_000,
  },
  memoryWith('100k-keys', '100,000'),
  { ...memoryWith('1m-keys', '1,000,000'), isSlow: true },
];

/** Returns a function that counts from `first`, and starts again after `length` numbers. */
export function cycle(length: number, first = 0): () => number {
  let next = 0;
  return () => first + (next++ % length);
}

/** Builds the HTTP workloads from the command that starts a subject's server. */
export function httpWorkloads(command: ServerCommand): Record<string, () => Promise<Bench>> {
  return {
    'http-increment-64': () => increments(command, 64),
    'http-increment-1': () => increments(command, 1),
    'active-bytes': () => activeBytes(command),
  };
}

async function increments(command: ServerCommand, inFlight: number): Promise<Bench> {
  const server = await startCounterServer(command);
  const nextKey = cycle(KEYS);
  await server.increment(KEYS, IN_FLIGHT, nextKey);
  return {
    async run(count) {
      const outcome = await server.increment(count, inFlight, nextKey);
      return { ...outcome, figures: { 'server-memory': server.memory() / 2 ** 20 } };
    },
    close: server.close,
  };
}

/** Prepares `http-append-64` from the command that starts a subject's server of conversations. */
export async function appends(command: ServerCommand, messagesHeld = MESSAGES_HELD): Promise<Bench> {
  const server = await startCounterServer(command, MESSAGE);
  const nextKey = cycle(CONVERSATIONS);
  await server.fill(CONVERSATIONS, messagesHeld);
  return { run: (count) => server.increment(count, IN_FLIGHT, nextKey), close: server.close };
}

async function activeBytes(command: ServerCommand): Promise<Bench> {
  const server = await startCounterServer(command);
  let keys = 0;
  let before = 0;
  const newKey = (): number => IN_FLIGHT + keys++;
  return {
    async settle(milliseconds) {
      // Compiled code and connection buffers must exist before the baseline is taken.
      for (const end = performance.now() + milliseconds; performance.now() < end;)
        await server.increment(KEYS, IN_FLIGHT, cycle(IN_FLIGHT));
      before = server.memory();
      await server.increment(KEYS, IN_FLIGHT, newKey);
    },
    async run(count) {
      const outcome = await server.increment(count, IN_FLIGHT, newKey);
      return { ...outcome, figures: { 'active-bytes': (server.memory() - before) / keys } };
    },
    close: server.close,
  };
}
