/** A cluster on NATS servers that are slow, stopping or restricted. */

import { clusterStatus } from 'troupe/nats';
import { hasNatsServer, startNats, startProxy } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { eventually, newCluster, processesOf } from './fixtures/systems.ts';

describe.skipIf(!hasNatsServer())('a cluster (needs nats-server)', () => {
  it('connects and reconnects to a server whose handshake is slower than the first timeout', async () => {
    await using broker = await startNats();
    await using proxy = await startProxy(broker.urls[0] as string);
    const enter = newCluster(broker.urls, { peerTimeout: 1_000, evictAfter: 1_000, connectTimeout: 60_000 });
    proxy.delay(800);
    await using a = await enter('a');
    await using b = await enter('b', {}, { servers: proxy.url });
    await eventually(() => expect(processesOf(a)).toEqual(['a', 'b']));
    proxy.cut();
    await eventually(() => expect(processesOf(a)).toEqual(['a']));
    proxy.heal();
    await eventually(() => expect([processesOf(a), processesOf(b)].flat()).toEqual(['a', 'b', 'a', 'b']));
  });

  it('leaves a server in lame duck mode for one that was down at the start', async () => {
    const config = 'lame_duck_grace_period: "10m"\nlame_duck_duration: "20m"';
    await using broker = await startNats({ servers: 2, jetStream: false, config });
    await using second = await startProxy(broker.urls[1] as string);
    second.reset(Number.POSITIVE_INFINITY);
    const servers = [broker.urls[0] as string, second.url];
    await using a = await newCluster(servers, { discoverServers: false })('a');
    second.reset(0);
    broker.servers[0]?.enterLameDuckMode();
    await eventually(() => expect(second.connections).toBe(1));
    await broker.servers[0]?.kill();
    const { name } = a.cluster;
    await eventually(async () =>
      expect((await clusterStatus({ servers: second.url, name })).processes).toHaveLength(1),
    );
  });

  it('gets a view in an account that requires max_bytes', async () => {
    const limits = 'jetstream: { max_bytes_required: true, max_file: 100MB }';
    await using broker = await startNats({ config: `accounts { A { ${limits}, users: [{ user: u, password: p }] } }` });
    await using a = await newCluster(broker.urls, { user: 'u', pass: 'p' })('a');
    expect(processesOf(a)).toEqual(['a']);
  });

  it('stores its views in the JetStream domain that it is given', async () => {
    const store = testDirectory();
    const config = `jetstream { domain: hub, store_dir: ${JSON.stringify(store)} }`;
    await using broker = await startNats({ jetStream: false, config });
    await using a = await newCluster(broker.urls, { jetStreamDomain: 'hub' })('a');
    expect(processesOf(a)).toEqual(['a']);
    const viewIn = async (jetStreamDomain: string) =>
      (await clusterStatus({ servers: broker.urls, name: a.cluster.name, jetStreamDomain })).view;
    expect([await viewIn('hub'), await viewIn('other')]).toEqual([1, null]);
  });
});
