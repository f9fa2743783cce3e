/**
 * A Redis primary with two replicas, in memory, on free loopback ports. Each server runs under the same guard script as
 * the etcd peer, which stops it when this process exits for any reason.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { FOLDER, freePorts, GUARD } from '../etcd/cluster.ts';

const HOST = '127.0.0.1';
const REPLICAS = 2;
const START_TIMEOUT_MILLISECONDS = 20_000;
const POLL_MILLISECONDS = 20;

export interface RedisCluster {
  /** Opens a connection to the primary. `close` disconnects it. */
  connect(): Promise<Redis>;
  close(): Promise<void>;
}

/** The version of `redis-server` on the PATH, or undefined if it is not installed. */
export function redisVersion(): string | undefined {
  try {
    const text = execFileSync('redis-server', ['--version'], { stdio: ['ignore', 'pipe', 'ignore'] }).toString();
    return /v=(\S+)/.exec(text)?.[1];
  } catch {
    return undefined;
  }
}

/** Starts the three servers and waits until both replicas acknowledge writes. */
export async function startRedis(): Promise<RedisCluster> {
  const [primary, ...replicas] = (await freePorts(1 + REPLICAS)) as [number, ...number[]];
  const stops = [
    startServer(primary, []),
    ...replicas.map((port) => startServer(port, ['--replicaof', HOST, String(primary)])),
  ];
  const connections: Redis[] = [];
  const cluster: RedisCluster = {
    async connect() {
      const connection = new Redis({ host: HOST, port: primary, lazyConnect: true, retryStrategy: () => null });
      // A failure also rejects the pending command, which reports it.
      connection.on('error', () => {});
      connections.push(connection);
      await connection.connect();
      return connection;
    },
    async close() {
      for (const connection of connections) connection.disconnect();
      await Promise.all(stops.map((stop) => stop()));
    },
  };
  try {
    await untilReplicating(cluster);
  } catch (error) {
    await cluster.close();
    throw error;
  }
  return cluster;
}

/** @returns a function that stops the server and removes its directory */
export function startServer(port: number, options: readonly string[]): () => Promise<void> {
  mkdirSync(FOLDER, { recursive: true });
  const folder = mkdtempSync(path.join(FOLDER, 'redis-'));
  const command = [
    ...['redis-server', '--bind', HOST, '--port', String(port), '--dir', folder, '--logfile', 'redis.log'],
    ...['--save', '', '--appendonly', 'no', '--repl-diskless-sync-delay', '0'],
    ...options,
  ];
  const guard = spawn(GUARD, [folder, ...command], { stdio: ['pipe', 'ignore', 'inherit'] });
  const closed = once(guard, 'close');
  return async () => {
    guard.stdin.end();
    await closed;
  };
}

async function untilReplicating(cluster: RedisCluster): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MILLISECONDS;
  let connection: Redis | undefined;
  while (performance.now() < deadline) {
    connection ??= await cluster.connect().catch(() => undefined);
    await connection?.set('ready', '1');
    if ((await connection?.wait(REPLICAS, POLL_MILLISECONDS)) === REPLICAS) return;
    await sleep(POLL_MILLISECONDS);
  }
  throw new Error(`Redis did not start with ${REPLICAS} replicas within ${START_TIMEOUT_MILLISECONDS} ms.`);
}
