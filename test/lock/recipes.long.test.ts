/** The traps that are specific to one server, checked by inspecting that server. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { startProxy } from '@troupe/nats/testing';
import { Redis } from 'ioredis';
import * as lock from 'troupe/lock';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../until.ts';
import { code, openFor } from './conformance.fixture.ts';
import { isInstalled, type Server, type ServerKind, type Servers, startServers } from './servers.fixture.ts';

const open = (backend: ServerKind, servers: readonly string[], options?: lock.LocksOptions) =>
  openFor({ open: (settings) => lock.connect({ backend, servers, ...settings }) }, options);

function inspect({ address }: Server): Redis {
  const redis = new Redis(address).on('error', () => {});
  onTestFinished(() => redis.disconnect());
  return redis;
}

describe.skipIf(!isInstalled('redis'))('the Redis backend (needs redis)', () => {
  it('lock-8: acquires and releases with one script each, and keeps only its counter', async () => {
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

  it('lock-10: releases an attempt that reached only a minority', async () => {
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

  it('lock-13: issues growing tokens although the counters of a quorum differ', async () => {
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

  it('restart, lock-11: forgets locks and reuses tokens without appendfsync always', async () => {
    await using servers = await startServers('redis', { isVolatile: true });
    const server = servers.all[0] as Server;
    await using locks = await open('redis', servers.addresses);
    const former = await locks.lock('k');
    await server.kill();
    await server.start();
    await using next = await locks.lock('k');
    expect([former.isHeld, next.token]).toEqual([true, former.token]);
    await expect(former.renew()).rejects.toMatchObject(code('LOST'));
    expect(await locks.isLocked('k')).toBe(true);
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

  it('lock-12: each waiter watches only its predecessor', async () => {
    const handles = await Promise.all([1, 2, 3, 4].map(() => open('zookeeper', servers.addresses)));
    const held = await (await open('zookeeper', servers.addresses)).lock('herd');
    const waits = handles.map(async (locks) => await (await locks.lock('herd')).unlock());
    await until(async () => (await watchers('herd')).reduce((sum, count) => sum + count, 0) === handles.length);
    expect(await watchers('herd')).toEqual([1, 1, 1, 1]);
    await held.unlock();
    await Promise.all(waits);
  });

  it.each(['completed', 'cancelled'])('lock-7: finds its node after a lost reply to create (%s)', async (outcome) => {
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
