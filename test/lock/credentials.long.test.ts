/** The part of the conformance suite that changes credentials on real servers. The short form uses only one Redis. */
import * as lock from 'troupe/lock';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { createAccount } from './administration.fixture.ts';
import { code, LONG_TTL } from './conformance.fixture.ts';
import { IS_FULL } from './faults.fixture.ts';
import { isInstalled, type ServerKind, startServers } from './servers.fixture.ts';

const DEPLOYMENTS: readonly (readonly [ServerKind, number])[] = [
  ['redis', 1],
  ['redis', 3],
  ['redis-cluster', 3],
  ['etcd', 3],
  ['zookeeper', 1],
];

for (const [backend, count] of DEPLOYMENTS.slice(0, IS_FULL ? undefined : 1)) {
  it.runIf(isInstalled(backend))(`works under its prefix and names each denial on ${count} ${backend}`, async () => {
    await using servers = await startServers(backend, { count });
    // A ZooKeeper server that is starting can leave the administrator's connection unanswered.
    await until(() =>
      lock.connect({ backend, servers: servers.addresses, onWarning() {} }).then(
        (locks) => locks.close().then(() => true),
        () => false,
      ),
    );
    const account = await createAccount(backend, servers.addresses, 'first');
    // A denial that was retried, or a waiter that was not notified, would exceed the test's timeout.
    const settings = { backend, servers: servers.addresses, ttl: LONG_TTL, requestTimeout: LONG_TTL, onWarning() {} };
    const open = (password: string, prefix = account.prefix) =>
      lock.connect({ ...settings, prefix, clientOptions: account.clientOptions(password) });
    const use = async (password: string, prefix?: string): Promise<void> => {
      await using locks = await open(password, prefix);
      await locks.lock('denied');
    };
    await expect(open('mistyped')).rejects.toMatchObject({
      code: 'TROUPE_LOCK_ACCESS_DENIED',
      message: expect.not.stringContaining('mistyped'),
    });
    await expect(use('first', account.prefix.replace('app', 'other'))).rejects.toMatchObject(code('ACCESS_DENIED'));

    await using locks = await open('first');
    const held = await locks.lock('k');
    const waiting = locks.lock('k');
    await account.addColleague();
    await held.renew();
    await held.unlock();
    const next = await waiting;

    await account.setPassword('second');
    await expect(locks.lock('other')).rejects.toMatchObject(code('ACCESS_DENIED'));
    await account.setPassword('first');
    await next.renew();
    const last = locks.lock('k');
    await next.unlock();
    expect((await last).token).toBeGreaterThan(next.token);
  });
}

it.runIf(IS_FULL && isInstalled('etcd'))('logs in while any one etcd member is paused', async () => {
  await using servers = await startServers('etcd', { count: 3 });
  const { prefix, clientOptions } = await createAccount('etcd', servers.addresses, 'first');
  const options = { servers: servers.addresses, prefix, clientOptions: clientOptions('first'), requestTimeout: 15_000 };
  for (const server of servers.all) {
    server.pause();
    await using locks = await lock.connect({ backend: 'etcd', ...options });
    expect(await locks.withLock(server.address, (held) => held.isHeld)).toBe(true);
    server.resume();
  }
});
