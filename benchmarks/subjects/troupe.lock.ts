/** Troupe's locks with default options, including fair queueing and automatic renewal. */
import { createSystem } from 'troupe';
import { connect, type Locks, start } from 'troupe/lock';
import type { Bench } from '../harness/outcome.ts';
import { redisVersion } from '../peers/redis/cluster.ts';
import { startSingleRedis } from '../peers/redis/single.ts';
import { cycleBench, LOCK_CLIENTS } from '../workloads/lock.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';

export const lock: Readonly<Record<string, Prepare>> = {
  ...(redisVersion() === undefined ? {} : { 'redis-cycle': onRedis }),
  'durable-cycle-64': onDisk,
};

/** A cycle counts only if its token is higher than the client's last one. */
function cycles(locks: Locks, clients: number, closeBackend: () => Promise<void>): Bench {
  const tokens = new Array<number>(clients).fill(0);
  const bench = cycleBench(clients, async (key, client) => {
    const held = await locks.lock(key);
    await held.unlock();
    const isHigher = held.token > (tokens[client] as number);
    tokens[client] = held.token;
    return isHigher;
  });
  return { ...bench, close: () => locks.close().then(closeBackend) };
}

async function onRedis(): Promise<Bench> {
  const { address, close } = await startSingleRedis();
  // The server runs without persistence on purpose.
  return cycles(await connect({ backend: 'redis', servers: address, onWarning() {} }), 1, close);
}

async function onDisk(): Promise<Bench> {
  const { folder: directory, remove } = scratch();
  const system = await createSystem({ nodes: 3, logLevel: 'error' });
  return cycles(await start(system, { storage: { directory } }), LOCK_CLIENTS, async () => {
    await system[Symbol.asyncDispose]();
    remove();
  });
}
