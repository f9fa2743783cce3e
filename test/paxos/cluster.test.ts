import { join } from 'node:path';
import { hasNatsServer } from '@troupe/nats/testing';
import * as paxos from 'troupe/paxos';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { testDirectory } from '../directories.ts';
import { List } from './fixtures/machines.ts';

const processes = ['a', 'b', 'c'];
const patiently = { timeout: 60_000 };

describe.skipIf(!hasNatsServer())('a Paxos group in a cluster (needs nats-server)', () => {
  const servers = sharedBroker();

  it("continues without its leader's process, which catches up when it returns", async () => {
    const folder = testDirectory();
    const joinCluster = newCluster(servers);
    const start = async (name: string) => {
      const system = await joinCluster(name);
      const storage = { directory: join(folder, name), create: true };
      return { name, system, handle: await paxos.start(system, { machine: List, processes, storage }) };
    };
    const [client, ...members] = await Promise.all(['client', ...processes].map(start));
    const { handle } = client as NonNullable<typeof client>;
    expect(await handle.propose(0, patiently)).toBe(1);
    const leader = members.find(({ name }) => name === handle.leader) as (typeof members)[0];
    await leader.system[Symbol.asyncDispose]();
    for (let n = 1; n < 30; n++) expect(await handle.propose(n, patiently)).toBe(n + 1);
    const returned = await start(leader.name);
    await eventually(async () => {
      const own = (await returned.handle.status()).get(leader.name as never) as paxos.PaxosStatus;
      expect(own.chosen).toBeGreaterThan(30);
    });
    expect(await returned.handle.read('all', patiently)).toEqual([...Array(30).keys()]);
    for (const { system } of [returned, ...members]) await system[Symbol.asyncDispose]();
  });
});
