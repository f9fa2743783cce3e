import { connect } from '@nats-io/transport-node';
import { clusterSupports } from '@troupe/actors/internal';
import { createSystem } from 'troupe';
import { hasNatsServer, startProxy } from 'troupe/nats/testing';
import { RandomChooser, runProcesses } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { FeatureProbe } from './fixtures/feature-probe.ts';
import mesh, { type MeshWorld, untilConnected } from './fixtures/mesh.sim.ts';
import { eventually, newCluster, processesOf, sharedBroker } from './fixtures/systems.ts';

it('uses new formats without a cluster', async () => {
  await using system = await createSystem({ nodes: 'inline' });
  expect([clusterSupports(system, '0.10'), clusterSupports(system.kernel, '0.10')]).toEqual([true, true]);
});

it('waits with new formats while a process has neither a view nor a peer', async () => {
  const seen: boolean[] = [];
  async function run(world: MeshWorld): Promise<void> {
    const read = async () => seen.push(await world.call('a', ({ system }) => clusterSupports(system, '0.10')));
    await untilConnected(world);
    await read();
    for (const name of world.processes) world.kill(name);
    world.broker.setJetStream(false);
    await world.start('a');
    await read();
    world.broker.setJetStream(true);
    await world.sleep(6_000);
    await read();
  }
  const { violation } = await runProcesses({ ...mesh, faults: false, run, safetyTicks: 60_000 }, new RandomChooser(0));
  expect([violation?.message, seen]).toEqual([undefined, [true, false, true]]);
});

describe.skipIf(!hasNatsServer())('new formats in a cluster (needs nats-server)', { timeout: 60_000 }, () => {
  const servers = sharedBroker();

  it('are off on every thread from the heartbeat of an earlier release until its upgrade', async () => {
    const join = newCluster(servers, { name: 'levels', evictAfter: 1_000 });
    const a = await join('a', { nodes: 1 });
    const probe = await a.spawn(FeatureProbe, undefined, { node: 'n1' });
    expect(await probe.ask.isOn()).toBe(true);

    const earlier = await connect({ servers });
    const heartbeat = { wire: 2, cluster: 'levels', process: 'b', incarnation: 'b'.repeat(16), view: 0, isLast: false };
    earlier.publish('troupe.levels.heartbeats', JSON.stringify({ ...heartbeat, level: 7, lowest: 7 }));
    await earlier.drain();
    await eventually(() => expect(a.logs.join()).toContain('an earlier release of Troupe has joined'));
    expect(await probe.ask.isOn()).toBe(false);
    const c = await join('c');
    await eventually(() => expect(clusterSupports(c, '0.10')).toBe(false));

    await join('b');
    await eventually(async () => expect([await probe.ask.isOn(), clusterSupports(c, '0.10')]).toEqual([true, true]));
  });

  it('are on from the start, although a member of this release is unreachable', async () => {
    await using proxy = await startProxy(servers[0] as string);
    const join = newCluster(servers, { evictAfter: 600_000 });
    await using _a = await join('a', {}, { servers: proxy.url });
    proxy.cut();
    const b = await join('b');
    expect([processesOf(b), clusterSupports(b, '0.10')]).toEqual([['a', 'b'], true]);
    proxy.heal();
  });
});
