/** Embedded locks with one member in each of three operating system processes, connected by NATS. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import * as lock from '@troupe/lock/service';
import { hasNatsServer, type NatsBroker, startNats, startProxy } from '@troupe/nats/testing';
import { createSystem, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { code, LONG_TTL, lossOf, openFor } from './conformance.fixture.ts';
import { expectSuccession, IS_FULL, SHORT_TTL } from './faults.fixture.ts';

const PROCESSES = ['a', 'b', 'c'];

describe.skipIf(!hasNatsServer())('embedded locks in a cluster (needs nats-server)', () => {
  const directory = suiteDirectory();
  const members = new Map<string, ChildProcess>();
  let broker: NatsBroker;
  let system: System;
  let clients = 0;
  const backend = { open: (options: lock.LocksOptions) => lock.attach(system, options) };

  async function startMember(name: string): Promise<void> {
    const settings = JSON.stringify({ name, servers: broker.urls, processes: PROCESSES, directory });
    const child = fork(join(import.meta.dirname, 'member.fixture.ts'), [settings], { execArgv: [] });
    members.set(name, child);
    expect((await Promise.race([once(child, 'message'), once(child, 'exit')]))[0]).toBe('started');
  }

  async function kill(child: ChildProcess): Promise<void> {
    if (child.kill('SIGKILL')) await once(child, 'exit');
  }

  /** Starts a process that runs no member. */
  async function startClient(servers: readonly string[]): Promise<[System, lock.Locks]> {
    const cluster = nats({ servers, name: 'locks', process: `client-${++clients}`, discoverServers: false });
    const client = await createSystem({ cluster, logLevel: 'fatal', handleSigterm: false });
    return [client, await lock.start(client, { processes: PROCESSES, ttl: LONG_TTL, requestTimeout: 60_000 })];
  }

  async function clientBehindProxy() {
    const proxy = await startProxy(broker.urls[0] as string);
    onTestFinished(async () => await proxy[Symbol.asyncDispose]());
    const [client, locks] = await startClient([proxy.url]);
    onTestFinished(() => client[Symbol.asyncDispose]());
    return { proxy, locks };
  }

  beforeAll(async () => {
    broker = await startNats();
    await Promise.all(PROCESSES.map(startMember));
    [system] = await startClient(broker.urls);
  });
  afterAll(async () => {
    await system?.[Symbol.asyncDispose]();
    await Promise.all([...members.values()].map(kill));
    await broker[Symbol.asyncDispose]();
  });

  it('hands a lock from one process to a waiter in another', async () => {
    const locks = await openFor(backend);
    const member = members.get('b') as ChildProcess;
    const held = await locks.lock('handover');
    const granted = once(member, 'message');
    member.send({ key: 'handover', ttl: LONG_TTL });
    await held.unlock();
    const [token] = await granted;
    expect(token).toBeGreaterThan(held.token);
    expect(await locks.info('handover')).toMatchObject({ token, owner: 'b/main' });
  });

  it('frees the lock of a killed process, and keeps working without it', async () => {
    const locks = await openFor(backend);
    const member = members.get('a') as ChildProcess;
    member.send({ key: 'killed', ttl: SHORT_TTL });
    const [token] = await once(member, 'message');
    await kill(member);
    await using next = await locks.lock('killed');
    expect(next.token).toBeGreaterThan(token);
    await startMember('a');
  });

  it.runIf(IS_FULL)('partition: a holder that is cut off is notified before the next grant', async () => {
    const [{ proxy, locks }, other] = await Promise.all([clientBehindProxy(), openFor(backend)]);
    const former = await locks.lock('partition', { ttl: SHORT_TTL });
    const { signal } = former;
    proxy.cut();
    await using next = await other.lock('partition');
    expect(signal.reason).toMatchObject(code('LOST'));
    proxy.heal();
    await expectSuccession(former, next, locks);
  });

  it.runIf(IS_FULL)('partition: a dropped connection does not release a lock', async () => {
    const [{ proxy, locks }, other] = await Promise.all([clientBehindProxy(), openFor(backend)]);
    const held = await locks.lock('reconnect');
    proxy.cut();
    proxy.heal();
    expect(await other.tryLock('reconnect')).toBeNull();
    await held.unlock();
  });

  it.runIf(IS_FULL)('pause: works while one member hangs, and fails while two do', async () => {
    const [other, locks] = await Promise.all([openFor(backend), openFor(backend, { requestTimeout: SHORT_TTL })]);
    const [first, second] = [...members.values()] as [ChildProcess, ChildProcess];
    first.kill('SIGSTOP');
    const former = await other.lock('hang', { ttl: SHORT_TTL });
    second.kill('SIGSTOP');
    await expect(locks.lock('hang-other')).rejects.toMatchObject(code('UNAVAILABLE'));
    expect(await lossOf(former)).toMatchObject(code('LOST'));
    for (const member of [first, second]) member.kill('SIGCONT');
    await using next = await other.lock('hang');
    await expectSuccession(former, next, other);
  });
});
