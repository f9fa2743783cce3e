/** The shipped cluster code on the simulated broker. All times are virtual, with the default timeouts. */

import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { createSystem } from 'troupe';
import { clusterStatus, nats } from 'troupe/nats';
import { type ProcessSimulationFaults, RandomChooser, runProcesses } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { repetitions, sweep } from '../repetitions.ts';
import mesh, { isConnected, type MeshWorld, type Name, untilConnected, withWipes } from './fixtures/mesh.sim.ts';
import type { Mesh } from './fixtures/mesh.ts';

const SEEDS = sweep([0, 1, 2]);
const EVICT_AFTER = 10_000;
/** Random latency and small payloads, but only the faults that a scenario requests. */
const ONLY_DELAYS: ProcessSimulationFaults = {
  processes: { crashes: () => 0, pauses: false, threadCrashes: false },
  network: { partitions: false, slowMax: 0 },
  broker: { disconnects: false, restarts: false, jetStreamOutages: false, jetStreamWipes: false },
};

/** Runs a scenario on a connected cluster. The cluster must be connected again afterwards. */
async function check(scenario: (world: MeshWorld) => Promise<void>, broker = {}): Promise<void> {
  const run = async (world: MeshWorld): Promise<void> => {
    await untilConnected(world);
    await scenario(world);
    await untilConnected(world);
  };
  const faults = { ...ONLY_DELAYS, broker: { ...ONLY_DELAYS.broker, ...broker } };
  for (const seed of SEEDS) {
    const { violation } = await runProcesses({ ...mesh, faults, run, safetyTicks: 60_000 }, new RandomChooser(seed));
    expect(violation && `seed ${seed}: ${violation.message}`).toBeUndefined();
  }
}

const viewOf = (world: MeshWorld, name: Name) => world.call(name, ({ system }) => system.cluster.view);
const membersOf = async (world: MeshWorld, name: Name) =>
  (await viewOf(world, name)).members.map(({ process }) => process);
const refTo = ({ others }: Mesh, node: string) => others.find((ref) => ref.node === node) as Mesh['others'][0];
const codeOf = (error: { code: string }): string => error.code;

/** Makes the actor on a process's worker node tell all remote actors. */
const tellAll = (world: MeshWorld, process: Name, bytes = 0) =>
  world.call(process, ({ own, others }) => own[1]?.ask.send({ to: others, process, bytes }));

describe('a simulated cluster', { timeout: 120_000 }, () => {
  it('keeps its promises under random faults', async () => {
    const faults = new Set<string>();
    const expected = ['kill', 'thread crash', 'cut off from the broker'];
    for (let seed = 0; seed < 12 && (seed < repetitions(12) || !expected.every((fault) => faults.has(fault))); seed++) {
      const outcome = await runProcesses(seed % 2 === 0 ? mesh : withWipes, new RandomChooser(seed));
      expect(outcome.violation && `seed ${seed}: ${outcome.violation.message}`).toBeUndefined();
      for (const fault of Object.keys(outcome.faults)) faults.add(fault);
    }
    expect([...faults]).toEqual(expect.arrayContaining(expected));
  });

  it('repeats a run exactly', async () => {
    const run = () => runProcesses(mesh, new RandomChooser(1));
    expect((await run()).hash).toBe((await run()).hash);
  });

  it('connects a restarted thread without a timeout, because the thread never reuses an epoch', () =>
    check(async (world) => {
      for (let restart = 0; restart < 2; restart++) {
        await tellAll(world, 'b');
        await world.call('b', async ({ system }) => {
          await system.kill('n1');
          await system.whenUp('n1');
        });
        // Both this wait and the timeout of the asks are far below `peerTimeout`.
        await world.sleep(1_500);
        await tellAll(world, 'b');
        expect(await isConnected(world)).toBe(true);
      }
    }));

  it('evicts a killed process, and never revives its refs', () =>
    check(async (world) => {
      const old = await world.call('a', (a) => refTo(a, 'b/n1'));
      world.kill('b');
      await world.sleep(EVICT_AFTER - 2_000);
      expect(await membersOf(world, 'a')).toEqual(['a', 'b', 'c']);
      await world.sleep(5_000);
      expect(await membersOf(world, 'a')).toEqual(['a', 'c']);
      await world.start('b');
      await untilConnected(world);
      expect(await world.call('a', () => old.ask.echo('').catch(codeOf))).toBe('TROUPE_NODE_DOWN');
    }));

  it('replaces a killed process, and removes a stopped one, without waiting for an eviction', () =>
    check(async (world) => {
      const start = world.now;
      world.kill('b');
      await world.start('b');
      await untilConnected(world);
      await world.stop('c');
      await world.sleep(200);
      expect([await membersOf(world, 'a'), world.now - start < EVICT_AFTER]).toEqual([['a', 'b'], true]);
      await world.start('c');
    }));

  it('evicts only the process that is cut off, and takes it back with its refs', () =>
    check(async (world) => {
      const old = await world.call('a', (a) => refTo(a, 'b/n1'));
      world.partition(['b'], EVICT_AFTER + 5_000);
      await world.sleep(EVICT_AFTER + 4_000);
      expect([await membersOf(world, 'a'), await membersOf(world, 'b')]).toEqual([
        ['a', 'c'],
        ['a', 'b', 'c'],
      ]);
      expect(await world.call('a', () => old.ask.echo('').catch(codeOf))).toBe('TROUPE_NODE_DOWN');
      await untilConnected(world);
      expect(await world.call('a', () => old.ask.echo('again'))).toBe('again');
    }));

  it('loses no tell when the broker restarts or connections break', () =>
    check(
      async (world) => {
        for (let round = 0; round < 40; round++) {
          await tellAll(world, 'a', 20_000);
          if (round === 10) world.broker.stop();
          if (round === 20) world.broker.start();
          if (round === 30) world.broker.disconnect('a');
          await world.sleep(50);
        }
        await world.sleep(3_000);
        expect(await world.call('b', ({ own }) => own[1]?.ask.received())).toBe(40);
      },
      { maxPayload: 4_096 },
    ));

  it('evicts no process while the broker is down for longer than evictAfter', () =>
    check(async (world) => {
      const before = await viewOf(world, 'a');
      world.broker.stop();
      await world.sleep(2 * EVICT_AFTER);
      world.broker.start();
      await untilConnected(world);
      expect(await viewOf(world, 'a')).toEqual(before);
    }));

  it('finds and asks a process that starts while JetStream is unavailable', () =>
    check(async (world) => {
      world.broker.setJetStream(false);
      await world.restart('b');
      await world.sleep(1_000);
      expect(await membersOf(world, 'b')).toEqual([]);
      expect(await world.call('a', (a) => refTo(a, 'b/n1').ask.echo('hello'))).toBe('hello');
      world.broker.setJetStream(true);
    }));

  it('restores the view after JetStream has lost it', () =>
    check(async (world) => {
      const { number } = await viewOf(world, 'a');
      world.broker.wipeJetStream();
      await world.stop('c');
      await world.sleep(3_000);
      const options = { servers: 'nats.invalid', name: 'mesh' };
      const { view, processes } = await world.call('a', () => clusterStatus(options));
      expect(view).toBeGreaterThan(number);
      expect(processes.map(({ process, state }) => `${process} ${state}`)).toEqual(['a up', 'b up']);
      await world.start('c');
    }));

  it('rejects a second process with the same name, and a process above the connection limit', async () => {
    const join = (world: MeshWorld, process: string) => {
      const cluster = nats({ servers: 'nats.invalid', name: 'mesh', process });
      return world.call('a', () => createSystem({ cluster }).catch(codeOf));
    };
    await check(async (world) => expect(await join(world, 'b')).toBe('TROUPE_CLUSTER_NAME_TAKEN'));
    await check(async (world) => expect(await join(world, 'd')).toBe('TROUPE_CLUSTER_UNREACHABLE'), {
      maxConnections: 6,
    });
  });

  it('does not load the NATS client', () => {
    const program = fileURLToPath(new URL('./fixtures/list-modules.ts', import.meta.url));
    const modules: string[] = JSON.parse(execFileSync(process.execPath, [program], { encoding: 'utf8' }));
    expect(modules).toContainEqual(expect.stringContaining('cluster/src/service/main/main-network.ts'));
    expect(modules.filter((url) => url.includes('@nats-io'))).toEqual([]);
  });
});
