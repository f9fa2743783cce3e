import { Redis } from 'ioredis';
import * as lock from 'troupe/lock';
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../until.ts';
import { code, LONG_TTL } from './conformance.fixture.ts';
import { isInstalled, startServers } from './servers.fixture.ts';

it.runIf(isInstalled('redis'))('reports a database that cannot be selected, and a lack of memory', async () => {
  await using servers = await startServers('redis', { isVolatile: true });
  const url = `redis://${servers.addresses[0]}`;
  const open = (database: number) =>
    lock.connect({ backend: 'redis', servers: `${url}/${database}`, requestTimeout: LONG_TTL, onWarning() {} });
  await using locks = await open(1);
  await expect(open(16)).rejects.toMatchObject(code('BACKEND_MISMATCH'));

  const admin = new Redis(url);
  onTestFinished(() => admin.disconnect());
  await admin.call('ACL', 'SETUSER', 'default', '-select');
  await admin.call('CLIENT', 'KILL', 'TYPE', 'normal');
  await expect(locks.lock('k')).rejects.toMatchObject(code('ACCESS_DENIED'));
  expect(await admin.dbsize()).toBe(0);
  await admin.call('ACL', 'SETUSER', 'default', '+select');
  await until(() => locks.withLock('k', () => true).catch(() => false));
  expect(await admin.dbsize()).toBe(0);

  await admin.config('SET', 'maxmemory', '1');
  await expect(locks.lock('k')).rejects.toThrow(/out of memory/);
  await admin.config('SET', 'maxmemory', '0');
  expect(await locks.withLock('k', (held) => held.isHeld)).toBe(true);
});
