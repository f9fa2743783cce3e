import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import * as lock from 'troupe/lock';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';

/** Drops every connection. */
const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
await once(server, 'listening');
const servers = `127.0.0.1:${(server.address() as AddressInfo).port}`;
afterAll(() => server[Symbol.asyncDispose]());

it.each([
  undefined,
  { backend: 'consul', servers },
  { backend: 'redis' },
  { backend: 'redis', servers: [] },
  { backend: 'redis', servers: [servers, servers] },
  { backend: 'redis', url: servers },
  { backend: 'zookeeper', servers, prefix: 'relative' },
  { backend: 'zookeeper', servers, prefix: '/a/../b' },
  { backend: 'zookeeper', servers: '127.0.0.1:99999' },
  { backend: 'zookeeper', servers, clientOptions: { sessionTimeout: 2 ** 31 } },
  { backend: 'zookeeper', servers, clientOptions: { auth: 'app:secret' } },
  { backend: 'etcd', servers, ttl: '5s' },
  { backend: 'etcd', servers, minToken: -1 },
  { backend: 'etcd', servers, onWarning: true },
  { backend: 'etcd', client: {} },
  { backend: 'zookeeper', client: {} },
  { backend: 'redis', client: {} },
  { backend: 'redis', client: [] },
  { backend: 'redis', servers, client: {} },
])('rejects bad options %#', async (options) => {
  await expect(lock.connect(options as lock.ConnectOptions)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
});

it.each(['redis', 'zookeeper'] as const)('reports a %s server that drops every connection', async (backend) => {
  await expect(lock.connect({ backend, servers, requestTimeout: 100 })).rejects.toMatchObject({
    code: 'TROUPE_LOCK_UNAVAILABLE',
  });
});

it('names the client package that is missing', async () => {
  vi.doMock('etcd3', () => {
    throw new Error('not installed');
  });
  onTestFinished(() => void vi.doUnmock('etcd3'));
  await expect(lock.connect({ backend: 'etcd', servers })).rejects.toMatchObject({
    code: 'TROUPE_LOCK_CLIENT_MISSING',
    data: { package: 'etcd3' },
  });
});
