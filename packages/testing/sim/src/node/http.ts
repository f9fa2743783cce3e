/**
 * Adapts `node:http` and `fetch`, which run unchanged on simulated sockets. Both keep their connection pools in module
 * state, so each simulated thread needs its own.
 */
import http from 'node:http';
import net from 'node:net';
import tls from 'node:tls';
import { simError } from '../errors.ts';
import type { SimThread } from './sim-thread.ts';
import type { Call, Patch, StandIns } from './stand-in.ts';
import { useOwnTimers } from './undici-timers.ts';
import type { VirtualNode } from './virtual-node.ts';

/** The globals in which undici, the implementation of `fetch`, keeps its pool. */
const DISPATCHERS = [Symbol.for('undici.globalDispatcher.1'), Symbol.for('undici.globalDispatcher.2')];
/** The defaults of undici, in milliseconds. */
const CONNECT_TIMEOUT = 10_000;
const RESPONSE_TIMEOUT = 300_000;
const KEEP_ALIVE_DELAY = 60_000;
/** The default size of the buffer of `performance` that has an entry for each `fetch`. */
const RESOURCE_TIMINGS = 250;

export const FETCH: StandIns = {
  // undici closes the connection of an unread response when the response is garbage collected.
  fetch: async ({ node, original }, ...args) => node.retain(await original(...args)),
};

export function httpPatches(): Patch[] {
  const agents = new Set<http.Agent>();
  /** An agent pools its sockets by name. This covers the global agent, and those that modules create. */
  function poolName({ node, thread, self, original }: Call<http.Agent>, options: unknown): string {
    if (!agents.has(self)) node.afterRun.add(() => dropSimulatedPools(self));
    agents.add(self);
    return `simulated ${thread.id} ${original(options)}`;
  }
  return [
    [http.Agent.prototype, 'getName', poolName],
    [http.ServerResponse.prototype, '_storeHeader', storeHeader],
  ];
}

function dropSimulatedPools(agent: http.Agent & { totalSocketCount?: number }): void {
  for (const pools of [agent.sockets, agent.freeSockets, agent.requests])
    for (const name of Object.keys(pools)) if (name.startsWith('simulated ')) Reflect.deleteProperty(pools, name);
  agent.totalSocketCount = [agent.sockets, agent.freeSockets].flatMap((pools) => Object.values(pools).flat()).length;
}

/** Node.js would take the `Date` header from a cache of the real time. */
function storeHeader({ self, original }: Call<{ sendDate: boolean; _header: string }>, ...args: unknown[]): void {
  const { sendDate } = self;
  self.sendDate = false;
  try {
    original(...args);
  } finally {
    self.sendDate = sendDate;
  }
  if (sendDate && !/^date:/im.test(self._header))
    self._header = self._header.replace('\r\n', `\r\nDate: ${new Date().toUTCString()}\r\n`);
}

/** Replaces undici's global pool with one that forwards to the pool of the running thread. */
export function separateFetchPools(node: VirtualNode): void {
  // This loads undici, which sets the globals.
  void Response.name;
  const newest: object = DISPATCHERS.map((key) => Reflect.get(globalThis, key)).findLast(Boolean);
  for (const key of DISPATCHERS) {
    const real: object | undefined = Reflect.get(globalThis, key);
    if (real === undefined) continue;
    const pools = new Map<SimThread | undefined, object>([[undefined, real]]);
    // In Node.js 26, the older global wraps the newer one.
    const create = (): object =>
      real.constructor.name === 'Dispatcher1Wrapper'
        ? Reflect.construct(real.constructor, [newFetchPool(node, newest)])
        : newFetchPool(node, real);
    const get = (_real: object, name: string | symbol): unknown => {
      const thread = node.running;
      const pool = pools.getOrInsertComputed(thread, () => create());
      const member = Reflect.get(pool, name);
      return typeof member === 'function' ? member.bind(pool) : member;
    };
    Reflect.set(globalThis, key, new Proxy(real, { get }));
    node.afterRun.add(() => Reflect.set(globalThis, key, real));
  }
}

function newFetchPool(node: VirtualNode, real: object): object {
  // Node.js does not export the class. A proxy agent has a plain agent among its fields.
  const agent = [real, ...Reflect.ownKeys(real).map((key) => Reflect.get(real, key))].find(
    (candidate) => candidate?.constructor?.name === 'Agent',
  );
  if (agent === undefined) {
    const message = `Cannot simulate fetch with a ${real.constructor.name} as undici's global dispatcher. Call setGlobalDispatcher only in production.`;
    node.fail(simError('TROUPE_SIM_NETWORK', message));
  }
  // A full buffer schedules an immediate, which would make this run depend on earlier ones.
  performance.setResourceTimingBufferSize(2 ** 31);
  node.afterRun.add(resetResourceTimings);
  // One timer drives the timeouts of all undici pools, so `connect` implements the defaults.
  return new agent.constructor({ headersTimeout: 0, bodyTimeout: 0, connect });
}

function resetResourceTimings(): void {
  performance.clearResourceTimings();
  performance.setResourceTimingBufferSize(RESOURCE_TIMINGS);
}

function connect({ protocol, hostname, port }: URL, done: (error: Error | null, socket?: net.Socket) => void): void {
  const isSecure = protocol === 'https:';
  const options = { host: hostname, port: Number(port || (isSecure ? 443 : 80)), timeout: CONNECT_TIMEOUT };
  const socket: net.Socket = isSecure ? tls.connect(options) : net.connect(options);
  useOwnTimers(socket.setKeepAlive(true, KEEP_ALIVE_DELAY));
  socket.once('error', done);
  socket.once('connect', () => done(null, socket.off('error', done).setTimeout(RESPONSE_TIMEOUT)));
  socket.once('timeout', () => {
    const phase = socket.connecting ? 'Connect' : 'Headers';
    const details = { name: `${phase}TimeoutError`, code: `UND_ERR_${phase.toUpperCase()}_TIMEOUT` };
    socket.destroy(Object.assign(new Error(`${phase} Timeout Error`), details));
  });
}
