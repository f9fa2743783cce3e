/** The conformance suite on real servers. The short form uses one ZooKeeper and one etcd server, and fewer faults. */
import { setTimeout as sleep } from 'node:timers/promises';
import { startProxy } from '@troupe/nats/testing';
import * as lock from 'troupe/lock';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { until } from '../until.ts';
import { existingClient } from './administration.fixture.ts';
import { type Backend, code, conformance, LONG_TTL, lossOf, openFor } from './conformance.fixture.ts';
import { clientFaults, expectSuccession, IS_FULL, SHORT_TTL } from './faults.fixture.ts';
import { canShiftClock, isInstalled, type ServerKind, type Servers, startServers } from './servers.fixture.ts';

const CLUSTER_SIZE = IS_FULL ? 3 : 1;
const DEPLOYMENTS: readonly { name: string; kind: ServerKind; count: number }[] = [
  { name: 'Redis', kind: 'redis', count: 1 },
  { name: 'a Redis quorum', kind: 'redis', count: 3 },
  ...(IS_FULL ? [{ name: 'Redis Cluster', kind: 'redis-cluster', count: 3 } as const] : []),
  { name: 'ZooKeeper', kind: 'zookeeper', count: CLUSTER_SIZE },
  { name: 'etcd', kind: 'etcd', count: CLUSTER_SIZE },
];

for (const { name, kind, count } of DEPLOYMENTS) {
  describe.skipIf(!isInstalled(kind))(`locks on ${name} (needs ${kind})`, () => {
    // A Redis Cluster redirects its clients past a proxy, and keeps the locks of one prefix on one primary.
    const isSharded = kind === 'redis-cluster';
    let servers: Servers;
    const at = (addresses: () => readonly string[]): Backend => ({
      isFair: kind !== 'redis' || count === 1,
      open: (options) => lock.connect({ backend: kind, servers: addresses(), onWarning() {}, ...options }),
    });
    const backend = at(() => servers.addresses);
    const startAll = () => Promise.all(servers.all.map((server) => server.start()));
    const openBehindProxies = async (ttl: number) => {
      const proxies = await Promise.all(servers.addresses.map((address) => startProxy(address)));
      for (const proxy of proxies) onTestFinished(async () => await proxy[Symbol.asyncDispose]());
      const locks = await openFor(
        at(() => proxies.map(({ url }) => url)),
        { ttl },
      );
      const each = (action: 'cut' | 'heal') => () => {
        for (const proxy of proxies) proxy[action]();
      };
      return { locks, cut: each('cut'), heal: each('heal') };
    };

    beforeAll(async () => {
      servers = await startServers(kind, { count });
    });
    afterEach(async () => {
      for (const server of servers.all) server.resume();
      await startAll();
    });
    afterAll(() => servers[Symbol.asyncDispose]());

    conformance(backend);
    if (IS_FULL) clientFaults(backend);

    it.runIf(IS_FULL && !isSharded)(
      'partition: a holder that is cut off is notified before the next grant',
      async () => {
        const { locks, cut, heal } = await openBehindProxies(SHORT_TTL);
        const other = await openFor(backend);
        const former = await locks.lock('partition');
        const { signal } = former;
        cut();
        await using next = await other.lock('partition');
        expect(signal.reason).toMatchObject(code('LOST'));
        heal();
        await expectSuccession(former, next, locks);
      },
    );

    it.skipIf(isSharded)('partition: a dropped connection does not release a lock', async () => {
      const { locks, cut, heal } = await openBehindProxies(LONG_TTL);
      const other = await openFor(backend);
      const held = await locks.lock('reconnect');
      cut();
      heal();
      expect(await other.tryLock('reconnect')).toBeNull();
      await held.renew();
      await held.unlock();
    });

    it('restart: keeps locks and tokens when all servers are killed', async () => {
      const [a, b] = await Promise.all([openFor(backend), openFor(backend)]);
      const held = await a.lock('restart');
      await Promise.all(servers.all.map((server) => server.kill()));
      await expect(backend.open({ requestTimeout: 300 })).rejects.toMatchObject(code('UNAVAILABLE'));
      await startAll();
      expect(await b.tryLock('restart')).toBeNull();
      await held.renew();
      await held.unlock();
      await using next = await b.lock('restart');
      expect(next.token).toBeGreaterThan(held.token);
    });

    it.runIf(IS_FULL && !isSharded)('recovers, with higher tokens, when all servers return empty', async () => {
      const onWarning = vi.fn();
      const options = { backend: kind, servers: servers.addresses, ttl: LONG_TTL, requestTimeout: 60_000, onWarning };
      await using locks = await lock.connect(options);
      for (let round = 0; round < 10; round++) await locks.withLock('empty', () => {});
      const former = await locks.lock('empty');
      await Promise.all(servers.all.map((server) => server.wipe()));
      await startAll();
      const next = await locks.lock('empty');
      const newcomer = await openFor(backend);
      await expect(former.renew()).rejects.toMatchObject(code('LOST'));
      await expectSuccession(former, next, newcomer);
      await next.unlock();
      expect((await newcomer.lock('empty')).token).toBeGreaterThan(next.token);
      expect(onWarning).toHaveBeenCalledWith(expect.stringContaining('has lost data'));
    });

    it.runIf(IS_FULL && !isSharded)('detects an empty restart in a handle that has never held a lock', async () => {
      const onWarning = vi.fn();
      const open = (prefix: string) =>
        openFor({
          open: (options) => lock.connect({ backend: kind, servers: servers.addresses, prefix, onWarning, ...options }),
        });
      const lastFence = async (prefix: string): Promise<lock.Fence> => {
        const locks = await open(prefix);
        for (let round = 0; round < 20; round++) await locks.withLock('k', () => {});
        return (await locks.lock('k', { autoRenew: false })).fence;
      };
      const standby = await open('/standby');
      const formers = [await lastFence('/standby'), await lastFence('/idle')];
      expect(await standby.tryLock('k')).toBeNull();
      const idle = await open('/idle');
      // On a loaded machine, `connect` may return before it has read the tokens.
      await idle.isLocked('k');
      await idle.isLocked('k');
      await Promise.all(servers.all.map((server) => server.wipe()));
      await startAll();
      for (const [index, locks] of [standby, idle].entries())
        expect((await locks.lock('k')).token).toBeGreaterThan((formers[index] as lock.Fence).token);
      expect(onWarning).toHaveBeenCalledWith(expect.stringContaining('has lost data'));
    });

    it('connects with the settings of an existing client, and leaves that client open', async () => {
      const { client, isOpen } = existingClient(kind, servers.addresses);
      const locks = await lock.connect({ backend: kind, client, requestTimeout: 60_000, onWarning() {} });
      const other = await openFor(backend);
      expect(await locks.withLock('client', () => other.tryLock('client'))).toBeNull();
      await locks.close();
      expect(await isOpen()).toBe(true);
    });

    it.runIf(IS_FULL && count === 3 && kind === 'redis')('keeps a lock through a rolling restart', async () => {
      const locks = await openFor(backend, { ttl: SHORT_TTL });
      await using held = await locks.lock('rolling');
      for (const server of servers.all) {
        await server.kill();
        await sleep(SHORT_TTL);
        await server.start();
        await using alone = await lock.connect({ backend: kind, servers: server.address, requestTimeout: 60_000 });
        await until(async () => !held.isHeld || (await alone.info('rolling'))?.token === held.token);
      }
      expect(held.isHeld).toBe(true);
    });

    it.runIf(IS_FULL && !isSharded)(
      'pause: while a majority of servers hangs, holders lose their locks and calls fail',
      async () => {
        const other = await openFor(backend);
        const locks = await openFor(backend, { ttl: SHORT_TTL, requestTimeout: SHORT_TTL });
        const former = await locks.lock('hang');
        const majority = servers.all.slice(0, Math.floor(count / 2) + 1);
        for (const server of majority) server.pause();
        await expect(locks.lock('hang-other')).rejects.toMatchObject(code('UNAVAILABLE'));
        expect(await lossOf(former)).toMatchObject(code('LOST'));
        for (const server of majority) server.resume();
        await using next = await other.lock('hang');
        await expectSuccession(former, next, other);
      },
    );

    it.runIf(IS_FULL && count > 1 && !isSharded)('keeps working while any one server is paused or down', async () => {
      const settings = { ttl: 15_000 };
      const [a, b] = await Promise.all([openFor(backend, settings), openFor(backend, settings)]);
      let held = await a.lock('minority');
      for (const [index, server] of servers.all.entries()) {
        if (index === 0) server.pause();
        else await server.kill();
        await held.unlock();
        const next = await (index % 2 === 0 ? b : a).lock('minority');
        expect(next.token).toBeGreaterThan(held.token);
        held = next;
        server.resume();
        await server.start();
        await (await lock.connect({ backend: kind, servers: server.address, requestTimeout: 60_000 })).close();
      }
    });

    it.runIf(IS_FULL && !isSharded && canShiftClock(kind))(
      "clock jump of the servers' wall clocks (needs libfaketime)",
      async () => {
        await using shifted = await startServers(kind, { count: kind === 'redis' ? count : 1, hasFakeClock: true });
        const options = { backend: kind, servers: shifted.addresses, ttl: LONG_TTL, requestTimeout: 60_000 };
        await using a = await lock.connect(options);
        await using b = await lock.connect(options);
        const held = await a.lock('clock');
        shifted.shiftClock(86_400);
        if (kind === 'zookeeper') {
          await expect(b.lock('clock', { timeout: 1_000 })).rejects.toMatchObject(code('TIMEOUT'));
          return await held.unlock();
        }
        // Redis expires keys by its wall clock. Both owners hold the lock, and only the token tells them apart.
        await until(async () => !(await b.isLocked('clock')));
        await using next = await b.lock('clock');
        expect(held.isHeld).toBe(true);
        await expect(held.renew()).rejects.toMatchObject(code('LOST'));
        await expectSuccession(held, next, b);
      },
    );
  });
}
