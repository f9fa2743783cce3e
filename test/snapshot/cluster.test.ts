import { type CreateOptions, createSystem, type RefOf, type System, type SystemSnapshot } from 'troupe';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot, messagesNotBegun } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { eventually, newCluster, onEachBroker } from '../cluster/fixtures/systems.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { Branch, type BranchRef } from './fixtures/cluster-branch.ts';

const NAMES = ['a', 'b', 'c'];

const totalOf = (snapshot: SystemSnapshot): number =>
  [
    ...snapshot.actors.map(({ state }) => (state as { balance: number }).balance),
    ...[...messagesNotBegun(snapshot)].map(({ kind, payload }) => (kind === 'deposit' ? (payload as number) : 0)),
  ].reduce((sum, amount) => sum + amount);
const saved = (snapshot: SystemSnapshot): SystemSnapshot => decodeSnapshot(encodeSnapshot(snapshot));
const open = (system: System) => system.spawn(Branch, undefined, { name: 'branch', offer: 'branches' });
const branchOf = async (system: System, name = 'branch') => (await system.whereis(name)) as RefOf<typeof Branch>;
const trade = async (system: System) =>
  (await branchOf(system)).ask.meet((await system.find('branches')) as unknown as BranchRef[]);

onEachBroker('a bank on three systems', (servers) => {
  it('has the right total in every cluster snapshot', { timeout: 120_000 }, async () => {
    const join = newCluster(servers, { snapshots: true, peerTimeout: 60_000 });
    const systems = await Promise.all(
      NAMES.map((name) => join(name, { definitions: [Branch], nodes: name === 'b' ? 1 : 'inline' })),
    );
    await Promise.all(systems.map(open));
    for (const system of systems) await eventually(async () => expect(await system.find('branches')).toHaveLength(3));
    await Promise.all(systems.map(trade));
    let inFlight = 0;
    for (let round = 0; round < 5 || inFlight === 0; round++)
      for (const snapshot of await Promise.all(
        systems.map((system) => system.snapshot({ cluster: true, timeout: 60_000 })),
      )) {
        expect(totalOf(snapshot)).toBe(300);
        inFlight += snapshot.channels.length;
      }
  });
});

describe('in simulated processes', () => {
  type World = ProcessWorld<Record<string, System>>;
  const take = (world: World, cluster: boolean | string[], name = 'a') =>
    world.call(name, (system) => system.snapshot({ cluster }));

  async function inBank(scenario: (world: World) => Promise<unknown>, optedIn = NAMES, more: CreateOptions = {}) {
    const main = async ({ name }: { name: string }): Promise<System> => {
      const cluster = nats({ servers: 'broker:4222', name: 'bank', process: name, snapshots: optedIn.includes(name) });
      const system = await createSystem({
        cluster,
        definitions: [Branch],
        nodes: name === 'b' ? 1 : 'inline',
        ...more,
      });
      await open(system);
      return system;
    };
    await simulateProcesses({ processes: replicas(NAMES, main) }, async (world) => {
      await allUp(world);
      await world.sleep(1_500);
      await scenario(world);
    });
  }

  async function whileTrading(cluster: boolean, more?: CreateOptions): Promise<SystemSnapshot> {
    let snapshot: SystemSnapshot | undefined;
    const scenario = async (world: World) => {
      world.broker.slow('c', 5);
      for (const name of NAMES) await world.call(name, trade);
      snapshot = await take(world, cluster);
      for (const name of NAMES) world.kill(name);
    };
    await inBank(scenario, NAMES, more);
    return snapshot as SystemSnapshot;
  }

  it.each([{}, { clock: 'vector' } as const])(
    'saves a cluster with %o, and restores it into one system',
    async (more) => {
      // The second encoding is made from the decoded contents.
      const restore = saved(saved(await whileTrading(true, more)));
      const nodes = restore.nodes.map(({ name }) => name);
      expect(nodes).toEqual(['a.main', 'b.main', 'b.n1', 'c.main']);
      expect(restore.definitions.map(({ key }) => key).filter((key) => key.endsWith('#Branch'))).toEqual([Branch.key]);
      expect([totalOf(restore), restore.channels.length > 0]).toEqual([300, true]);
      await simulateProcesses(
        { processes: { copy: () => createSystem({ nodes, restore, ...more }) } },
        async (world) => {
          await allUp(world);
          await world.sleep(20);
          for (const name of NAMES)
            await world.call('copy', async (system) => (await branchOf(system, `${name}/branch`)).ask.meet([]));
          const later = await world.call('copy', (system) => system.snapshot());
          expect(totalOf(later)).toBe(300);
          expect(later.actors[0]?.state).toMatchObject({ turn: expect.toSatisfy((turn) => turn > 10) });
        },
      );
    },
  );

  it('records the refs to other processes in a local snapshot, and restores them as stopped actors', async () => {
    const restore = saved(saved(await whileTrading(false)));
    const { others } = (restore.actors[0] as { state: unknown }).state as { others: { node: string }[] };
    expect(others.map(({ node }) => node).sort()).toEqual(['b/n1', 'c/main', 'main']);
    await using system = await createSystem({ restore, logLevel: 'fatal' });
    await eventually(() => expect(system.counters().get('main')?.deadStopped).toBeGreaterThan(0));
    await (await branchOf(system)).ask.meet([]);
  });

  it('covers only the processes that have opted in', () =>
    inBank(
      async (world) => {
        expect((await take(world, true)).nodes.map(({ process }) => process)).toEqual(['a', 'b', 'b']);
        expect(await world.call('b', async (system) => (await branchOf(system)).ask.nodesOfSnapshot())).toBe(3);
        await expect(take(world, ['c', 'd'])).rejects.toMatchObject({
          data: { reason: 'a process takes no part', of: 'c, d' },
        });
        await expect(take(world, true, 'c')).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
      },
      ['a', 'b'],
    ));

  it.each([0, 9])('aborts if a process is killed after %i ms, and works when it has returned', (delay) =>
    inBank(async (world) => {
      await take(world, true);
      world.broker.slow('c', 2);
      world.after(delay, () => world.kill('c'));
      await expect(take(world, true)).rejects.toMatchObject({
        code: 'TROUPE_SNAPSHOT_ABORTED',
        data: { reason: 'a process is unreachable' },
      });
      await world.start('c');
      await world.sleep(1_500);
      expect(totalOf(await take(world, NAMES))).toBe(300);
    }),
  );
});
