/**
 * Raft in three processes on a three-server NATS cluster. Under load, processes and servers are killed, paused and cut
 * off. Finally all members are killed together, and must recover every acknowledged write from their disks.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { checkLinearizability, keyValue } from 'troupe/check';
import { nats } from 'troupe/nats';
import { hasNatsServer, type NatsServer, startNats, startProxy } from 'troupe/nats/testing';
import { attach, KeyValueStore } from 'troupe/raft';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { startLoad } from '../services/groups/fixtures/load.ts';
import { Store } from '../services/groups/fixtures/machines.ts';
import { Processes } from '../services/groups/fixtures/processes.ts';
import { until } from '../until.ts';

const IS_SHORT = process.env['TROUPE_LONG'] === 'short';
const ROUNDS = Number(process.env['TROUPE_FAULT_ROUNDS'] ?? (IS_SHORT ? 1 : 3));
const MEMBERS = ['a', 'b', 'c'];
const PEER_TIMEOUT = 2_000;
const PATIENT = { timeout: 90_000 };

it.skipIf(!hasNatsServer())(
  'Raft across processes loses no acknowledged write and stays linearizable (needs nats-server)',
  { timeout: 120_000 + ROUNDS * 300_000 },
  async () => {
    const folder = testDirectory();
    await using broker = await startNats({ servers: 3, proxyRoutes: true });
    await using cleanup = new AsyncDisposableStack();
    // Each member reaches the servers through proxies of its own, so that it can be cut off alone.
    const proxiesOf = async (name: string) =>
      [name, await Promise.all(broker.urls.map(async (url) => cleanup.use(await startProxy(url))))] as const;
    const proxies = new Map(await Promise.all(MEMBERS.map(proxiesOf)));
    const common = { name: 'faults', peerTimeout: PEER_TIMEOUT, connectTimeout: 60_000, discoverServers: false };
    await using members = new Processes((name) => ({
      protocol: 'raft',
      cluster: { ...common, process: name, servers: proxies.get(name)?.map(({ url }) => url) ?? [] },
      processes: MEMBERS,
      directory: join(folder, name),
    }));
    await members.start(...MEMBERS);
    const cluster = nats({ ...common, process: 'client', servers: broker.urls });
    await using system = await createSystem({ cluster, logLevel: 'fatal' });
    await using handle = await attach(system, { machine: Store });
    using store = new KeyValueStore(handle);

    await using load = startLoad(store);
    const { acknowledged } = load;
    const progress = async (): Promise<void> => {
      const goal = acknowledged.length + 20;
      await until(() => acknowledged.length >= goal, 'more acknowledged writes');
    };
    const allCaughtUp = async (): Promise<void> => {
      const hasCaughtUp = (node: string) =>
        store.get('probe', { node, timeout: 1_000 }).then(
          () => true,
          () => false,
        );
      for (const node of MEMBERS) await until(() => hasCaughtUp(node), `${node} to catch up`);
    };

    type Fault = (leader: string, server: NatsServer) => Promise<() => unknown>;
    const faults: Readonly<Record<string, Fault>> = {
      async 'kill the leader'(leader) {
        await members.kill(leader);
        return () => members.start(leader);
      },
      async 'kill a server'(_, server) {
        await server.kill();
        return () => server.restart();
      },
      async 'cut off the leader'(leader) {
        for (const proxy of proxies.get(leader) ?? []) proxy.cut();
        return () => proxies.get(leader)?.map((proxy) => proxy.heal());
      },
      async 'pause the leader'(leader) {
        members.signal(leader, 'SIGSTOP');
        return () => members.signal(leader, 'SIGCONT');
      },
      async 'pause a server'(_, server) {
        server.pause();
        return () => server.resume();
      },
      async 'cut off a server'(_, server) {
        server.cut();
        return () => server.heal();
      },
    };
    for (let round = 0; round < ROUNDS; round++)
      for (const [name, fault] of Object.entries(faults).slice(0, IS_SHORT ? 3 : undefined)) {
        await progress();
        await until(() => handle.leader, 'a leader');
        const end = await fault(handle.leader as string, broker.servers[round % 3] as NatsServer);
        // Faults alternate between ending before and after the peers declare each other down.
        await sleep(IS_SHORT || round % 2 === 1 ? PEER_TIMEOUT / 2 : 2 * PEER_TIMEOUT);
        // Clients of a server that is cut off cannot tell, so they may be unavailable until it is back.
        if (name !== 'cut off a server') await progress();
        await end();
        await allCaughtUp();
      }
    await members.kill(...MEMBERS);
    await members.start(...MEMBERS);
    await progress();
    await load.stop();
    const history = load.recorder.history();

    const stored = new Set<string>();
    for (let from: string | null = 'once/'; from !== null;) {
      const page: Awaited<ReturnType<typeof store.range>> = await store.range({ from, to: 'once0' }, PATIENT);
      for (const { key } of page.entries) stored.add(key);
      from = page.next;
    }
    expect(acknowledged.filter((key) => !stored.has(key))).toEqual([]);
    expect(history.operations.filter(({ outcome }) => outcome === 'ok').length).toBeGreaterThan(100);
    expect(checkLinearizability(history, keyValue()).verdict).toBe('ok');
  },
);
