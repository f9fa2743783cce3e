/** A store on disk across processes. Each "process" is a system in the test's own process. */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import type { System } from 'troupe';
import * as dht from 'troupe/dht';
import { hasNatsServer } from 'troupe/nats/testing';
import { nodeId } from 'troupe/protocol';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';

type Voter = { readonly ask: { request(request: object): Promise<unknown> } };

const processes = ['a', 'b', 'c'];

describe.skipIf(!hasNatsServer())('a store across processes (needs nats-server)', () => {
  const servers = sharedBroker();

  it('starts alone after a full stop, and rejects a renamed process and another list', async () => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-dht-'));
    const enter = newCluster(servers);
    const [a, b, c] = await Promise.all([enter('a'), enter('b'), enter('c')]);
    const open = (system: System, name: string, listed = processes) =>
      dht.start(system, { processes: listed, partitions: 8, storage: { directory: join(folder.path, name) } });
    const first = await Promise.all([open(a, 'a'), open(b, 'b'), open(c, 'c')]);
    await first[0].put('k', 1, { w: 3 });
    await Promise.all(first.map((store) => store.close()));

    await expect(open(b, 'a')).rejects.toMatchObject({ code: 'TROUPE_DHT_FOREIGN_DIRECTORY' });
    await expect(open(a, 'a', [...processes, 'd'])).rejects.toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
    await using inA = await open(a, 'a');
    expect((await inA.status()).members.get('a')).toMatchObject({ keys: 1 });
    await using _b = await open(b, 'b');
    await eventually(async () => expect(await inA.get('k', { r: 2, level: 'read-your-writes' })).toBe(1));
  });

  it('gives a voter its vote back if its replacement was interrupted', async () => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-dht-'));
    const enter = newCluster(servers);
    const [a, b, c] = await Promise.all([enter('a'), enter('b'), enter('c')]);
    const open = (system: System, name: string) =>
      dht.start(system, { processes, partitions: 8, storage: { directory: join(folder.path, name) } });
    const [inA, inB, inC] = await Promise.all([open(a, 'a'), open(b, 'b'), open(c, 'c')]);
    await using _a = inA;
    await using _b = inB;
    await inC.close();
    // This leaves a log on the disk of a process that is not a voter.
    const ask = async (system: System, request: object) =>
      await (await system.whereis<Voter>(`dht.raft/${system.cluster?.process}`))?.ask.request(request);
    const hasVoters = async (voters: string[]) =>
      expect(await ask(a, { kind: 'status' })).toMatchObject({ status: { configuration: { voters } } });
    const change = { kind: 'simple', change: { kind: 'remove', node: nodeId('c') } } as const;
    await eventually(async () => {
      for (const system of [a, b]) await ask(system, { kind: 'change-membership', change });
      await hasVoters(['a', 'b']);
    });
    await using _c = await open(c, 'c');
    await eventually(() => hasVoters(processes));
  });
});
