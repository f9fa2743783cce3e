/** The stores and the health of parties, in simulated processes. */
import { createServer } from 'node:net';
import { deriveKeys, encodeFrames, Kind } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { get, put, Shared } from './fixtures/parties.ts';

const names = [...'abcd'];
const keys = deriveKeys({ nodes: names }, 'test');
const roster = pbft.createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));
const OLDER_COPY = 'a member catches up from an older copy of its store';

const main =
  (options = {}) =>
  async ({ name }: { name: string }) => {
    const system = await createSystem();
    const key = keys.privateKeys[names.indexOf(name)] as pbft.NamedKeys;
    const storage = { directory: '/data', create: true };
    const starting = pbft.start(system, { machine: Shared, roster, key, storage, ...options });
    await starting.catch(() => {});
    return { system, starting };
  };
type World = ProcessWorld<Record<string, Awaited<ReturnType<ReturnType<typeof main>>>>>;

/** Answers every request for a report with a record that claims later stores, another origin and another machine. */
function liar({ name: self }: { name: string }): never {
  const progress = names.map((id) => [id, { run: 'forged', count: 1e9, position: 0 }]);
  const record = { self, progress, intents: [], running: { base: 0, runs: [] }, origin: 'forged', machine: 'forged' };
  const body = Buffer.from(JSON.stringify(record));
  return createServer((socket) => {
    socket.on('error', () => {}).write(encodeFrames([{ kind: Kind.Welcome, id: 0, body: Buffer.of() }]));
    let input = Buffer.of();
    socket.on('data', (chunk: Buffer) => {
      input = Buffer.concat([input, chunk]);
      for (
        ;
        input.length >= 9 && input.length >= 9 + input.readUInt32BE();
        input = input.subarray(9 + input.readUInt32BE())
      )
        if (input[4] === Kind.Report)
          socket.write(encodeFrames([{ kind: Kind.Report, id: input.readUInt32BE(5), body }]));
    });
  }).listen(7400) as never;
}

/** Starts all parties and writes a key. Returns the log of the run. */
async function logOf(scenario: (world: World) => Promise<void>): Promise<string> {
  const setup = { processes: replicas(names, main()), nodeApis: 'simulate', safetyTicks: 200_000 } as const;
  const { logs } = await simulateProcesses(setup, async (world) => {
    await allUp(world);
    await world.call('a', async ({ starting }) => (await starting).propose(put('key', 1)));
    await world.sleep(6_000);
    await scenario(world);
  });
  return JSON.stringify(logs);
}

const healthOf = (world: World, name: string) =>
  world.sleep(6_000).then(() => world.call(name, ({ system }) => system.health()));
const valueAt = (world: World, name: string) => world.call(name, async ({ starting }) => get(await starting, 'key'));

it('a party that has lost its disk is notified by the others, and catches up', async () => {
  const log = await logOf(async (world) => {
    await world.stop('b');
    expect(await healthOf(world, 'a')).toMatchObject({ isReady: true, isHealthy: false });
    world.disk('b').wipe();
    await world.start('b');
    expect(await healthOf(world, 'b')).toMatchObject({ isHealthy: true });
    await world.stop('c');
    expect(await valueAt(world, 'b')).toBe(1);
  });
  expect(log).toContain(OLDER_COPY);
});

it('a party believes the records of two others, but not of one', async () => {
  const withLiars = (...liars: string[]) =>
    logOf(async (world) => {
      for (const name of liars) await world.upgrade(name, liar);
      await world.restart('b');
      expect(await healthOf(world, 'b')).toMatchObject({ isReady: true });
      if (liars.length === 1) expect(await valueAt(world, 'b')).toBe(1);
    });
  expect(await withLiars('d')).not.toContain(OLDER_COPY);
  expect(await withLiars('c', 'd')).toContain(OLDER_COPY);
});

it('a party with other settings does not start, and the others return one at a time after a full stop', () =>
  logOf(async (world) => {
    await world.upgrade('d', main({ authentication: 'mac', storage: 'memory' }));
    await expect(valueAt(world, 'd')).rejects.toMatchObject({ code: 'TROUPE_PBFT_OTHER_MACHINE' });
    for (const name of names) world.kill(name, { powerLoss: true });
    for (const name of 'cba') {
      await world.start(name);
      expect(await healthOf(world, name)).toMatchObject({ isReady: true });
    }
    expect(await valueAt(world, 'c')).toBe(1);
  }));

it('a party of another group logs why each replica rejects it, once', async () => {
  const log = await logOf(async (world) => {
    await world.upgrade('d', main({ name: 'other', storage: 'memory' }));
    expect(await healthOf(world, 'd')).toMatchObject({ isHealthy: false });
  });
  // Its three peers each report it too.
  expect(log.match(/cannot connect to a PBFT replica/g)).toHaveLength(6);
});
