/** The `redlock` package on one Redis server. It rejects if a lock or an unlock is not confirmed. */
import { createRequire } from 'node:module';
import type { Redis } from 'ioredis';
import type { Bench } from '../harness/outcome.ts';
import { redisVersion } from '../peers/redis/cluster.ts';
import { startSingleRedis } from '../peers/redis/single.ts';
import { cycleBench, LOCK_TTL } from '../workloads/lock.ts';
import type { Subject } from './subject.ts';

/** The package has no types. */
type Redlock = new (clients: Redis[]) => { lock(key: string, ttl: number): Promise<{ unlock(): Promise<unknown> }> };

export const subjects: readonly Subject[] = [
  {
    name: 'redlock',
    kind: 'peer',
    note: 'through ioredis; it has no fencing tokens, queue or automatic renewal',
    unavailable: () => (redisVersion() === undefined ? '`redis-server` is not on the PATH' : undefined),
    suites: { lock: { 'redis-cycle': cycles } },
  },
];

async function cycles(): Promise<Bench> {
  const { client, close } = await startSingleRedis();
  const redlock = new (createRequire(import.meta.url)('redlock') as Redlock)([client]);
  const cycle = async (key: string): Promise<boolean> => {
    await (await redlock.lock(key, LOCK_TTL)).unlock();
    return true;
  };
  return { ...cycleBench(1, cycle), close };
}
