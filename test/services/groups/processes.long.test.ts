/** Groups whose members run on worker threads or in child processes, with a client in the test's process. */
import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import { nats } from 'troupe/nats';
import { hasNatsServer } from 'troupe/nats/testing';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster, sharedBroker } from '../../cluster/fixtures/systems.ts';
import { testDirectory } from '../../directories.ts';
import { Ledger, Store, Writer } from './fixtures/machines.ts';
import { Processes } from './fixtures/processes.ts';

const TROUPE = fileURLToPath(new URL('bin.ts', import.meta.resolve('troupe')));
const PATIENT = { timeout: 60_000 };

describe.skipIf(!hasNatsServer())('groups across processes (needs nats-server)', { timeout: 300_000 }, () => {
  const servers = sharedBroker();
  const settings = (name: string, process: string) => ({ servers, name, process, peerTimeout: 2_000 });

  it('a Raft member on a worker thread survives its restart, and an actor on a worker thread attaches', {
    tags: 'full',
  }, async () => {
    const folder = testDirectory();
    const joinCluster = newCluster(servers);
    const [a, b] = await Promise.all([joinCluster('a', { nodes: 1 }), joinCluster('b', { nodes: 1 })]);
    // Both members are needed for every write.
    const options = { machine: Store, processes: ['a', 'b'], storage: { directory: folder, create: true } };
    const [inA, inB] = await Promise.all([raft.start(a, { ...options, node: 'n1' }), raft.start(b, options)]);
    await using _a = inA;
    await using _b = inB;
    const writer = await b.spawn(Writer, undefined, { node: 'n1' });
    expect(await writer.ask.put(1, PATIENT)).toMatchObject({ revision: 1 });
    await a.kill('n1');
    expect(await writer.ask.put(2, PATIENT)).toMatchObject({ revision: 2 });
    expect(await inA.read({ kind: 'get', key: 'k' }, PATIENT)).toMatchObject({ entry: { value: 2 } });
  });

  it('PBFT replaces a killed primary, which rejoins from its disk', async () => {
    const processes = ['a', 'b', 'c', 'd'];
    const folder = testDirectory();
    const keys = pbft.generateKeys({ nodes: processes });
    // Each process gets only its own private key, and that of the client.
    const keysOf = (name: string) => ({
      ...keys,
      privateKeys: keys.privateKeys.filter((key) => key.name === name || !processes.includes(key.name)),
    });
    for (const name of processes) await pbft.writeKeys(join(folder, `keys-${name}`), keysOf(name));
    await using members = new Processes((name) => ({
      protocol: 'pbft',
      cluster: settings('pbft', name),
      processes,
      directory: join(folder, name),
      keys: join(folder, `keys-${name}`),
    }));
    await members.start(...processes);
    await using system = await createSystem({
      cluster: nats(settings('pbft', 'client')),
      logLevel: 'fatal',
    });
    await using handle = await pbft.attach(system, { machine: Ledger, keys: keysOf('client') });
    using store = new pbft.KeyValueStore(handle);

    for (let n = 1; n <= 10; n++) expect(await store.put(`k${n}`, n, PATIENT)).toBe(n);
    await members.kill('a');
    for (let n = 11; n <= 20; n++) expect(await store.put(`k${n}`, n, PATIENT)).toBe(n);
    await members.start('a');
    // Without d, every quorum needs the restarted replica.
    await members.kill('d');
    expect(await store.put('k21', 21, PATIENT)).toBe(21);
    expect((await store.get('k5', PATIENT))?.value).toBe(5);
  });

  it('the DHT serves without a killed member, refills a lost disk, and admits a new process', async () => {
    const folder = testDirectory();
    await using members = new Processes((name) => ({
      protocol: 'dht',
      cluster: settings('dht', name),
      processes: ['a', 'b', 'c'],
      directory: join(folder, name),
    }));
    await members.start('a', 'b', 'c');
    await using system = await createSystem({
      cluster: nats(settings('dht', 'client')),
      logLevel: 'fatal',
    });
    const store = await dht.attach<number>(system);
    const keys = ['strong', ...Array.from({ length: 50 }, (_, n) => `k${n}`)];
    const putAll = (value: number) => eventually(() => Promise.all(keys.map((key) => store.put(key, value))));
    const settled = (ids: string[]) =>
      eventually(async () => {
        const { ring, members } = await store.status();
        expect([ring.next, [...members]]).toMatchObject([null, ids.map((id) => [id, { role: 'active' }])]);
      });

    await putAll(1);
    const args = [TROUPE, 'cluster', 'status', '--name', 'dht', '--servers', servers.join()];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    expect(stdout).toMatch(/^dht\.raft +raft .*role=leader/m);
    expect(stdout).toMatch(/^dht +dht +b +b +role=active/m);
    await members.kill('a');
    await putAll(2);
    await members.start('a');
    await settled(['a', 'b', 'c']);

    if (process.env['TROUPE_LONG'] === 'short') return;

    await members.kill('b');
    await rm(join(folder, 'b'), { recursive: true });
    await members.start('b', 'd');
    await settled(['a', 'b', 'c', 'd']);
    expect((await store.status()).members.get('d')).toSatisfy(({ keys }) => keys > 0);

    // The strong key now needs the vote of the process that lost its disk.
    await members.kill('c');
    const values = await eventually(() => Promise.all(keys.map((key) => store.get(key))));
    expect(values).toEqual(keys.map(() => 2));
  });
});
