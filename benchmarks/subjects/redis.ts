/**
 * Redis through ioredis. In memory it has two replicas, and a put counts only if one of them acknowledged it. On disk it is a
 * single server that syncs before it replies. A get counts only if it returned the value.
 */
import type { Redis } from 'ioredis';
import type { Bench } from '../harness/outcome.ts';
import { redisVersion, startRedis } from '../peers/redis/cluster.ts';
import { startSingleRedis } from '../peers/redis/single.ts';
import { CLIENTS, clientsBench, KEYS, RealValues, VALUE } from '../workloads/dht.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'redis',
    kind: 'peer',
    note: `Redis ${redisVersion() ?? ''}: primary-replica, not a quorum store, in three processes behind loopback sockets; one ioredis connection to the primary for each client; a put is SET pipelined with WAIT 1, a get reads the primary alone; in put-durable-64, one server with appendfsync always and no replicas, and a put is SET; real values are stored as JSON`,
    unavailable: () => (redisVersion() === undefined ? '`redis-server` is not on the PATH' : undefined),
    suites: {
      dht: {
        'put-64': () => bench('put-64', put),
        'put-durable-64': durable,
        'get-64': () => bench('get-64', get),
        'get-1': () => bench('get-1', get, 1),
        'put-real-64': () => real('put-real-64'),
        'get-real-64': () => real('get-real-64'),
      },
    },
  },
];

const get = async (connection: Redis, key: string): Promise<boolean> => (await connection.get(key)) === VALUE;

async function put(connection: Redis, key: string, text: string = VALUE): Promise<boolean> {
  const replies = await connection.pipeline().set(key, text).wait(1, 0).exec();
  return replies?.[0]?.[1] === 'OK' && Number(replies[1]?.[1]) >= 1;
}

async function bench(
  name: string,
  operation: (connection: Redis, key: string) => Promise<boolean>,
  clients = CLIENTS,
  textOf = (_key: string) => VALUE,
): Promise<Bench> {
  const cluster = await startRedis();
  const connections = await Promise.all(Array.from({ length: clients }, () => cluster.connect()));
  await Promise.all(KEYS.map((key) => connections[0]?.set(key, textOf(key))));
  return {
    ...clientsBench(name, (key, client) => operation(connections[client] as Redis, key), clients),
    close: () => cluster.close(),
  };
}

function real(name: 'put-real-64' | 'get-real-64'): Promise<Bench> {
  const values = new RealValues();
  const textOf = (key: string): string => JSON.stringify(values.of(key));
  const putReal = (connection: Redis, key: string) => put(connection, key, textOf(key));
  const getReal = async (connection: Redis, key: string) =>
    values.matches(key, JSON.parse((await connection.get(key)) ?? 'null') ?? undefined);
  return bench(name, name === 'put-real-64' ? putReal : getReal, CLIENTS, textOf);
}

async function durable(): Promise<Bench> {
  const server = await startSingleRedis(['--appendonly', 'yes', '--appendfsync', 'always']);
  const connections = Array.from({ length: CLIENTS }, () => server.client.duplicate());
  await Promise.all(KEYS.map((key) => server.client.set(key, VALUE)));
  const set = async (key: string, client: number): Promise<boolean> =>
    (await connections[client]?.set(key, VALUE)) === 'OK';
  return {
    ...clientsBench('put-durable-64', set),
    close() {
      for (const connection of connections) connection.disconnect();
      return server.close();
    },
  };
}
