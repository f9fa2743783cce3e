import { join } from 'node:path';
import { hasNatsServer } from '@troupe/nats/testing';
import * as commit from 'troupe/commit';
import * as transactions from 'troupe/transactions';
import { describe, expect, it } from 'vitest';
import { newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { hooksIn, Resource } from './fixtures/participants.ts';

const processes = ['p1', 'p2', 'p3'];
const participants = { a: { definition: Resource, process: 'p2' }, b: { definition: Resource, process: 'p3' } };
const patiently = { timeout: 60_000 };

describe.skipIf(!hasNatsServer())('transactions in a cluster (needs nats-server)', () => {
  const servers = sharedBroker();

  it('span processes, and are recovered by the others when the process of their coordinator stops', async () => {
    const folder = testDirectory();
    const file = join(folder, 'hooks');
    const joinCluster = newCluster(servers);
    const start = async (name: string) => {
      const system = await joinCluster(name);
      const storage = (part: string) => ({ directory: join(folder, name, part) });
      const coordinator = await commit.start(system, {
        processes,
        participants,
        storage: storage('commit'),
        ...patiently,
      });
      return {
        system,
        coordinator,
        store: await transactions.start(system, { processes, groups: 2, storage: storage('store') }),
      };
    };
    const [p1, p2, p3] = await Promise.all([start('p1'), start('p2'), start('p3')]);
    await p1.coordinator.run({ a: { file }, b: { file } });
    await p1.coordinator.run({ a: { file }, b: { file } }, { protocol: 'three-phase' });
    await p1.store.transaction((tx) => [...'abcd'].map((key) => tx.put(key, 1)), patiently);
    p1.coordinator.run({ a: { file }, b: { file, waitIn: 'prepare' } }, { timeout: 2_000 }).catch(() => {});
    await until(() => Object.keys(hooksIn(file)[3] ?? {}).length === 2);
    await p1.system[Symbol.asyncDispose]();
    await until(async () => (await p2.coordinator.pending(patiently)).length === 0, 'recovery');
    const committed = { a: 'prepare commit', b: 'prepare commit' };
    expect(hooksIn(file)).toEqual({ 1: committed, 2: committed, 3: { a: 'prepare abort', b: 'prepare abort' } });
    await p2.store.transaction(async (tx) => tx.put('a', ((await tx.get<number>('d')) as number) + 1), patiently);
    expect(await p3.store.get('a', patiently)).toBe(2);
    for (const { system } of [p2, p3]) await system[Symbol.asyncDispose]();
  });

  it('keep to their own process if the service runs on its threads', async () => {
    const folder = testDirectory();
    const joinCluster = newCluster(servers);
    const options = { nodes: ['main'], storage: 'memory', participants: { a: Resource }, ...patiently } as const;
    const coordinators = [];
    for (const name of ['p1', 'p2']) coordinators.push(await commit.start(await joinCluster(name), options));
    for (const [at, coordinator] of coordinators.entries()) {
      const file = join(folder, `hooks-${at}`);
      await coordinator.run({ a: { file } });
      expect(hooksIn(file)).toEqual({ 1: { a: 'prepare commit' } });
    }
  });
});
