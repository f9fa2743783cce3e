/** The procedures of the guide, and a slow link, in simulated processes. */
import { deriveKeys, describeBackup, openAnyBackup } from '@troupe/pbft/internal';
import { createSystem, type System } from 'troupe';
import * as pbft from 'troupe/pbft';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { slowRelay } from '../simulations/slow-relay.ts';
import { get, put, Shared, Untuned } from './fixtures/parties.ts';

const names = [...'abcd'];
const keys = deriveKeys({ nodes: names, clients: ['web'] }, 'test');
const entries = keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` }));
const roster = pbft.createRoster([...entries, ...keys.clients]);

/** The latest system of each simulated process. */
const systems = new Map<string, System>();

const main =
  (changes = {}, prepare = (): void => {}) =>
  async ({ name }: { name: string }) => {
    prepare();
    const system = await createSystem();
    systems.set(name, system);
    const key = keys.privateKeys.find((each) => each.name === name) as pbft.NamedKeys;
    const options = { machine: Shared, roster, key, ...changes };
    if (name !== 'web') return await pbft.start(system, { ...options, storage: { directory: '/data', create: true } });
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    return await pbft.attach(system, options);
  };
type World = ProcessWorld<Record<string, pbft.KeyValueHandle>>;

const run = (scenario: (world: World) => Promise<void>, processes = replicas([...names, 'web'], main())) =>
  simulateProcesses({ processes, nodeApis: 'simulate', safetyTicks: 200_000 }, async (world) => {
    await allUp(world);
    await scenario(world);
  });
const write = (world: World, name: string, value: unknown) =>
  world.call(name, (handle) => handle.propose(put('key', value), { timeout: 30_000 }));
const code = (code: string) => ({ code });

it('a quorum of parties seals a group, and their backups agree although a lease is open', () =>
  run(async (world) => {
    const seal = (name: string) => world.call(name, (handle) => handle.seal({ timeout: 2_000 }));
    await world.call('a', (handle) => new pbft.KeyValueStore(handle).grantLease(600_000));
    await expect(seal('web')).rejects.toMatchObject(code('TROUPE_OPTION_INVALID'));
    for (const name of 'bc') await expect(seal(name)).rejects.toMatchObject(code('TROUPE_PBFT_OUTCOME_UNKNOWN'));
    await write(world, 'a', 'last');
    await seal('d');
    const points = new Set<string>();
    for (const name of 'bcd') {
      await expect(write(world, 'a', 'late')).rejects.toMatchObject(code('TROUPE_PBFT_SEALED'));
      await world.sleep(1_500);
      const { state, index, time } = await world.call(name, async (handle) => {
        await handle.backup('/backup');
        return await describeBackup(await openAnyBackup('/backup'), 0);
      });
      points.add(`${state} ${index} ${time}`);
    }
    expect(points.size).toBe(1);
    const health = await world.call('b', () => (systems.get('b') as System).health());
    expect(health.parts).toContainEqual(
      expect.objectContaining({ state: 'degraded', reason: expect.stringContaining('is sealed') }),
    );

    // The votes are now in a checkpoint.
    for (const name of names) world.kill(name, { powerLoss: true });
    for (const name of names) await world.start(name);
    await expect(write(world, 'web', 'late')).rejects.toMatchObject(code('TROUPE_PBFT_SEALED'));
    expect(await world.call('web', (handle) => get(handle, 'key'))).toBe('last');
  }));

it('all parties take several backups at the same time', () =>
  run(async (world) => {
    await write(world, 'a', 'x'.repeat(5_000));
    const backUp = (handle: pbft.KeyValueHandle) =>
      Promise.all(
        ['/1', '/2', '/3', '/4'].map(async (file) => {
          await handle.backup(file);
          return (await describeBackup(await openAnyBackup(file), 0)).index;
        }),
      );
    const indexes = await Promise.all([...names, 'web'].map((name) => world.call(name, backUp)));
    expect(indexes.flat()).toEqual(Array(20).fill(1));
  }));

it('a party moves to another address, and the group commits during every restart', () =>
  run(async (world) => {
    const moved = {
      ...roster,
      replicas: entries.map((each) => ({ ...each, address: each.address.replace('d:7400', 'd:7500') })),
    };
    const replace = async (name: string, next: ReturnType<typeof main>) => {
      await world.stop(name);
      await write(world, name === 'b' ? 'c' : 'b', name);
      await world.upgrade(name, next);
    };
    await replace(
      'd',
      main({ roster: moved }, () => slowRelay(7400, 7500, Infinity, { bytes: 0, backlogMax: 0 })),
    );
    for (const name of ['a', 'b', 'c', 'web', 'd']) await replace(name, main({ roster: moved }));
    await world.stop('a');
    await write(world, 'web', 'done');
  }));

it('a revoked client gets an error, and works again when it is listed again', () =>
  run(async (world) => {
    const restartWith = async (clients: pbft.Roster['clients']) => {
      for (const name of names) await world.upgrade(name, main({ roster: { ...roster, clients } }));
      await world.sleep(5_000);
    };
    await restartWith([]);
    await expect(write(world, 'web', 1)).rejects.toMatchObject({
      ...code('TROUPE_PBFT_KEYS_FOREIGN'),
      message: expect.stringContaining('revoked'),
    });
    await restartWith(roster.clients);
    await write(world, 'web', 2);
  }));

it('a party on a slow link catches up without a flood of repeats', async () => {
  const [writes, bytes] = [30, 100_000];
  const load = { bytes: 0, backlogMax: 0 };
  const d = main({ machine: Untuned, listen: 'd:7500' }, () => slowRelay(7400, 7500, 1_000, load));
  await run(
    async (world) => {
      await world.sleep(3_000);
      for (let count = 0; count < writes; count++) await write(world, 'a', 'x'.repeat(bytes));
      await world.stop('c');
      await write(world, 'a', 'needs d');
    },
    { ...replicas(names, main({ machine: Untuned })), d },
  );
  // It receives each command from the client and from the primary, and may fetch it from each peer.
  expect(load.bytes / (writes * bytes)).toBeLessThan(5);
});
