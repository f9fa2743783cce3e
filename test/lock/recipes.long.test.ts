/** The traps that are specific to one server, checked by inspecting that server. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import * as lock from '@troupe/lock/service';
import { startProxy } from '@troupe/nats/testing';
import { Etcd3 } from 'etcd3';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { until } from '../until.ts';
import { code, LONG_TTL, openFor } from './conformance.fixture.ts';
import { IS_FULL } from './faults.fixture.ts';
import {
  isInstalled,
  type Server,
  type ServerKind,
  type Servers,
  startSentinel,
  startServers,
} from './servers.fixture.ts';

const open = (backend: ServerKind, servers: readonly string[], options?: lock.LocksOptions) =>
  openFor({ open: (settings) => lock.connect({ backend, servers, onWarning() {}, ...settings }) }, options);

function inspect({ address }: Server): Redis {
  const redis = new Redis(address).on('error', () => {});
  onTestFinished(() => redis.disconnect());
  return redis;
}

describe.skipIf(!isInstalled('redis'))('the Redis backend (needs redis)', () => {
  it('acquires and releases with one script each, and keeps only its counter', async () => {
    await using servers = await startServers('redis');
    await using locks = await open('redis', servers.addresses);
    const redis = inspect(servers.all[0] as Server);
    const monitor = await redis.monitor();
    onTestFinished(() => monitor.disconnect());
    const commands: string[] = [];
    monitor.on('monitor', (_time, [name]: string[], source) => {
      if (source !== 'lua') commands.push(String(name).toLowerCase());
    });
    await (await locks.lock('k')).unlock();
    expect(await redis.keys('*')).toEqual(['troupe:lock:token']);
    await until(() => commands.includes('keys'));
    expect(commands.filter((name) => /eval|get|set|del/.test(name))).toEqual(['eval', 'eval']);
  });

  it('releases an attempt that reached only a minority', async () => {
    await using servers = await startServers('redis', { count: 3 });
    const [free, ...taken] = servers.all as [Server, ...Server[]];
    await using partial = await open(
      'redis',
      taken.map(({ address }) => address),
    );
    await partial.lock('k');
    await using locks = await open('redis', servers.addresses);
    const redis = inspect(free);
    // The counter shows that the free server has granted an attempt.
    await until(async () => (await locks.tryLock('k')) === null && (await redis.exists('troupe:lock:token')) === 1);
    await until(async () => (await redis.exists('troupe:lock:holder:k')) === 0);
  });

  it('issues growing tokens although the counters of a quorum differ', async () => {
    await using servers = await startServers('redis', { count: 3 });
    const [ahead, , last] = servers.all as [Server, Server, Server];
    await inspect(ahead).set('troupe:lock:token', 1_000);
    await last.kill();
    await using locks = await open('redis', servers.addresses);
    const first = await locks.lock('k');
    await first.unlock();
    await Promise.all([ahead.kill(), last.start()]);
    await using second = await locks.lock('k');
    expect([first.token > 1_000, second.token > first.token]).toEqual([true, true]);
  });

  it('restart: forgets locks, but does not reuse tokens, without appendfsync always', async () => {
    await using servers = await startServers('redis', { isVolatile: true });
    const server = servers.all[0] as Server;
    await using locks = await open('redis', servers.addresses);
    const former = await locks.lock('k');
    await server.kill();
    await server.start();
    await using next = await locks.lock('k');
    expect([former.isHeld, next.token > former.token]).toEqual([true, true]);
    await expect(former.renew()).rejects.toMatchObject(code('LOST'));
    expect(await locks.isLocked('k')).toBe(true);
  });

  it('warns about each unsafe setting', async () => {
    await using servers = await startServers('redis');
    const [address] = servers.addresses as [string];
    const warnings = async (addresses = [address]): Promise<string[]> => {
      const seen: string[] = [];
      const onWarning = (message: string): void => void seen.push(message);
      await (await lock.connect({ backend: 'redis', servers: addresses, requestTimeout: 60_000, onWarning })).close();
      return seen;
    };
    // On a loaded machine, `connect` may return before it has read the settings.
    const expectWarning = (text: string, addresses?: string[]) =>
      until(async () => (await warnings(addresses)).join().includes(text), text);
    expect(await warnings()).toEqual([]);
    const redis = inspect(servers.all[0] as Server);
    await redis.config('SET', 'maxmemory', '1gb', 'maxmemory-policy', 'volatile-lru', 'appendfsync', 'everysec');
    await expectWarning('maxmemory-policy volatile-lru');
    await expectWarning('appendfsync everysec');
    await redis.config('SET', 'appendonly', 'no');
    await expectWarning('appendonly no');
  });

  it('rejects one server under two addresses', async () => {
    await using servers = await startServers('redis');
    const addresses = servers.addresses.flatMap((address) => [address, `redis://${address}`]);
    // A server that answers late makes the calls fail instead of `connect`.
    const use = async (): Promise<void> => {
      await using locks = await lock.connect({ backend: 'redis', servers: addresses, onWarning() {} });
      await until(() => locks.isLocked('k'));
    };
    await expect(use()).rejects.toMatchObject({
      code: 'TROUPE_LOCK_BACKEND_MISMATCH',
      message: expect.stringContaining('are the same Redis server'),
    });
  });

  it('polls, and warns, if it may not subscribe', async () => {
    await using servers = await startServers('redis');
    await inspect(servers.all[0] as Server).call('ACL', 'SETUSER', 'default', 'resetchannels');
    const onWarning = vi.fn();
    const options = { servers: servers.addresses, ttl: LONG_TTL, requestTimeout: 60_000, onWarning };
    await using locks = await lock.connect({ backend: 'redis', ...options });
    await until(() => onWarning.mock.calls.length > 0);
    expect(onWarning).toHaveBeenCalledWith(expect.stringContaining("the channel 'troupe:lock:"));
    const held = await locks.lock('k');
    const waiting = locks.lock('k');
    await held.unlock();
    expect((await waiting).isHeld).toBe(true);
  });

  it.runIf(IS_FULL)('failover: follows its address to a new primary that is behind', async () => {
    await using servers = await startServers('redis', { count: 2 });
    const [first, second] = servers.all as [Server, Server];
    // As with a DNS name, only new connections follow a change.
    let primary = first;
    await using front = createServer((client) => {
      const server = connect(primary.port, '127.0.0.1').on('error', () => client.destroy());
      client
        .on('error', () => {})
        .pipe(server)
        .pipe(client);
    }).listen(0, '127.0.0.1');
    await once(front, 'listening');
    await using locks = await open('redis', [`127.0.0.1:${(front.address() as AddressInfo).port}`]);
    await inspect(second).set('troupe:lock:token', 1);
    for (let round = 0; round < 3; round++) await locks.withLock('k', () => {});
    primary = second;
    await inspect(first).replicaof('127.0.0.1', second.port);
    const held = await locks.lock('k');
    const waiting = locks.lock('k');
    await held.unlock();
    expect([held.token > 3, (await waiting).token > held.token]).toEqual([true, true]);
  });

  it.runIf(IS_FULL)('failover: skips a Sentinel that hangs, and follows the one that promotes a replica', async () => {
    await using servers = await startServers('redis', { count: 2 });
    const [first, second] = servers.all as [Server, Server];
    const [former, replica] = [inspect(first), inspect(second)];
    await former.config('SET', 'repl-diskless-sync-delay', 0);
    await replica.replicaof('127.0.0.1', first.port);
    await until(async () => (await replica.info('replication')).includes('master_link_status:up'));
    await using hanging = await startSentinel(first);
    await inspect(hanging).ping();
    hanging.pause();
    await using sentinel = await startSentinel(first);
    const sentinels = [hanging, sentinel].map(({ port }) => ({ host: '127.0.0.1', port }));
    const client = new Redis({ sentinels, name: 'locks', lazyConnect: true });
    await using locks = await lock.connect({ backend: 'redis', client, ttl: LONG_TTL, onWarning() {} });
    const held = await locks.lock('k');
    await until(() => replica.exists('troupe:lock:holder:k'));
    // The Sentinel cannot demote the former primary, which therefore keeps accepting writes.
    await former.call('ACL', 'SETUSER', 'default', '-slaveof', '-replicaof');
    const admin = inspect(sentinel);
    await until(() => admin.call('SENTINEL', 'FAILOVER', 'locks').catch(() => false));
    await until(async () => (await replica.info('replication')).includes('role:master'));
    await until(() => locks.withLock('probe', () => replica.exists('troupe:lock:holder:probe')));
    const waiting = locks.lock('k');
    await held.unlock();
    expect((await waiting).token).toBeGreaterThan(held.token);
  });

  it.runIf(IS_FULL)('failover: keeps a lock in Redis Cluster through a planned and an unplanned one', async () => {
    await using servers = await startServers('redis-cluster', { count: 4, hasSpare: true });
    const nodes = servers.all.map(inspect);
    const locks = await open('redis-cluster', servers.addresses);
    const held = await locks.lock('k');
    const owner = (await Promise.all(nodes.map((node) => node.dbsize()))).findIndex((size) => size > 0);
    const [primary, spare] = [nodes[owner], nodes[3]] as [Redis, Redis];
    const hasRole = (node: Redis, text: string) => until(async () => (await node.info('replication')).includes(text));
    const id = await primary.cluster('MYID');
    await until(() => spare.cluster('REPLICATE', id).catch(() => false));
    await hasRole(spare, 'master_link_status:up');
    await until(async () => ((await primary.cluster('REPLICAS', id)) as unknown[]).length > 0);
    await until(async () => {
      await spare.cluster('FAILOVER').catch(() => {});
      await sleep(2_000);
      return (await spare.info('replication')).includes('role:master');
    });
    await held.renew();
    await hasRole(primary, 'master_link_status:up');
    await servers.all[3]?.kill();
    const waiting = locks.lock('k');
    await held.unlock();
    expect((await waiting).token).toBeGreaterThan(held.token);
    await expect(
      open('redis', [servers.addresses[owner] as string]).then((plain) => plain.lock('k')),
    ).rejects.toMatchObject(code('BACKEND_MISMATCH'));
    await locks.close();
  });
});

describe.skipIf(!IS_FULL || !isInstalled('etcd'))('the etcd backend (needs etcd)', () => {
  it('sends each waiter the same number of bytes, however long the queue is', async () => {
    await using servers = await startServers('etcd');
    await using locks = await open('etcd', servers.addresses);
    const metric = async (name: string): Promise<number> => {
      const metrics = await (await fetch(`http://${servers.addresses[0]}/metrics`)).text();
      return Number(new RegExp(`^${name} (.*)`, 'm').exec(metrics)?.[1]);
    };
    await locks.lock('k');
    const costs: number[] = [];
    for (const length of [50, 100]) {
      const before = await metric('etcd_network_client_grpc_sent_bytes_total');
      for (let waiter = 0; waiter < 50; waiter++) locks.lock('k').catch(() => {});
      await until(async () => (await metric('etcd_debugging_mvcc_watcher_total')) === length);
      costs.push((await metric('etcd_network_client_grpc_sent_bytes_total')) - before);
    }
    expect(costs[1]).toBeLessThan(1.5 * (costs[0] as number));
  });

  it('keeps its locks inside the namespace of a client', async () => {
    await using servers = await startServers('etcd');
    const client = new Etcd3({ hosts: [...servers.addresses] });
    onTestFinished(() => client.close());
    const connectIn = (namespace: string) =>
      lock.connect({ backend: 'etcd', client: client.namespace(namespace), requestTimeout: 60_000 });
    await using staging = await connectIn('staging/');
    await using prod = await connectIn('prod/');
    await using other = await connectIn('prod/');
    await staging.lock('k');
    expect(await prod.isLocked('k')).toBe(false);
    await prod.lock('k');
    expect(await other.isLocked('k')).toBe(true);
    expect(new Set((await client.getAll().keys()).map((key) => key.split('/')[0]))).toEqual(
      new Set(['prod', 'staging']),
    );
  });

  it('rejects members of different clusters', async () => {
    await using one = await startServers('etcd');
    await using two = await startServers('etcd');
    const servers = [...one.addresses, ...two.addresses];
    // A member that answers late makes the calls fail instead of `connect`.
    const use = async (): Promise<void> => {
      await using locks = await lock.connect({ backend: 'etcd', servers, requestTimeout: 60_000, onWarning() {} });
      await until(() => locks.isLocked('k'));
    };
    await expect(use()).rejects.toMatchObject({
      code: 'TROUPE_LOCK_BACKEND_MISMATCH',
      message: expect.stringContaining('different etcd clusters'),
    });
  });
});

describe.skipIf(!isInstalled('zookeeper'))('the ZooKeeper backend (needs zookeeper)', () => {
  let servers: Servers;
  beforeAll(async () => {
    servers = await startServers('zookeeper');
  });
  afterAll(() => servers[Symbol.asyncDispose]());

  /** Returns the number of sessions that watch each node of a lock. */
  async function watchers(key: string): Promise<number[]> {
    const socket = connect(Number(servers.addresses[0]?.split(':')[1]), '127.0.0.1');
    await once(socket, 'connect');
    socket.write('wchp');
    const paths = (await text(socket)).split(/^(?=\/)/m).filter((entry) => entry.startsWith(`/troupe/lock/${key}`));
    return paths.map((entry) => entry.split('\t').length - 1);
  }

  it('names a chroot that does not exist', async () => {
    await expect(
      open('zookeeper', [`${servers.addresses[0]}/shop`]).then((locks) => locks.lock('k')),
    ).rejects.toMatchObject({
      code: 'TROUPE_LOCK_BACKEND_MISMATCH',
      message: expect.stringContaining('/shop'),
    });
  });

  it('accepts the longest TTL, and warns that the server shortens it', async () => {
    const onWarning = vi.fn();
    const options = { servers: servers.addresses, ttl: 2 ** 31 - 1, requestTimeout: 60_000, onWarning };
    await using locks = await lock.connect({ backend: 'zookeeper', ...options });
    expect((await locks.lock('long')).isHeld).toBe(true);
    expect(onWarning).toHaveBeenCalledWith(expect.stringContaining('maxSessionTimeout'));
  });

  it('each waiter watches only its predecessor', async () => {
    const handles = await Promise.all([1, 2, 3, 4].map(() => open('zookeeper', servers.addresses)));
    const held = await (await open('zookeeper', servers.addresses)).lock('herd');
    const waits = handles.map(async (locks) => await (await locks.lock('herd')).unlock());
    await until(async () => (await watchers('herd')).reduce((sum, count) => sum + count, 0) === handles.length);
    expect(await watchers('herd')).toEqual([1, 1, 1, 1]);
    await held.unlock();
    await Promise.all(waits);
  });

  it.each(['completed', 'cancelled'])('finds its node after a lost reply to create (%s)', async (outcome) => {
    const server = servers.all[0] as Server;
    const key = `orphan-${outcome}`;
    await using proxy = await startProxy(server.address);
    await using locks = await open('zookeeper', [proxy.url]);
    const other = await open('zookeeper', servers.addresses);
    const first = await other.lock(key);
    const cancel = new AbortController();
    // The request reaches the paused server, and the cut discards its reply.
    server.pause();
    const request = locks.lock(key, { owner: 'unanswered', signal: cancel.signal });
    await new Promise((resolve) => setTimeout(resolve, 100));
    proxy.cut();
    server.resume();
    await first.unlock();
    await until(async () => (await other.info(key))?.owner === 'unanswered');
    if (outcome === 'cancelled') {
      cancel.abort();
      await expect(request).rejects.toMatchObject(code('CANCELLED'));
    }
    proxy.heal();
    if (outcome === 'completed') await (await request).unlock();
    await (await other.lock(key)).unlock();
  });
});
