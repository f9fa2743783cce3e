/** The values in a table's calls among PBFT parties, of which one has never started. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import { createRoster, type NamedKeys } from 'troupe/pbft';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { OnPbft } from './fixtures/documents.ts';

const names = [...'abcd'];
const keys = deriveKeys({ nodes: names }, 'test');
const roster = createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));
const DATE = new Date(5);
const PATIENT = { timeout: 60_000 };

async function party({ name }: { name: string }) {
  const system = await createSystem();
  const key = keys.privateKeys[names.indexOf(name)] as NamedKeys;
  return { handle: await OnPbft.start(system, { roster, key, storage: { directory: '/data' } }) };
}
type World = ProcessWorld<Record<string, Awaited<ReturnType<typeof party>>>>;

function withoutD(scenario: (world: World) => Promise<void>): Promise<unknown> {
  const processes: Record<string, typeof party> = { ...replicas(names, party), d: async () => undefined as never };
  return simulateProcesses({ processes, nodeApis: 'simulate', safetyTicks: 200_000 }, async (world) => {
    await allUp(world);
    await scenario(world);
  });
}

it('a new group takes and returns dates while a party has never started, also just after a restart', () =>
  withoutD(async (world) => {
    const putAll = () =>
      world.call('a', async ({ handle: { ask } }) => {
        const values = ['plain', DATE, 'last'];
        expect(await Promise.all(values.map((value) => ask.put(['key', value], PATIENT)))).toEqual(values);
        expect(await ask.get('key')).toBe('last');
      });
    await putAll();
    for (const end of ['kill', 'stop'] as const) {
      for (const name of 'abc') await world[end](name);
      await world.start('a');
      const calls = putAll();
      await world.sleep(3_000);
      for (const name of 'bc') await world.start(name);
      await calls;
    }
  }));

it('a group with calls in the earlier format takes dates', () =>
  withoutD(async (world) => {
    // A call without a stamp has the format of release 0.4.
    await world.call('a', ({ handle }) => handle.propose({ handler: 'put', payload: ['old', 1] } as never, PATIENT));
    await world.restart('a');
    await world.call('a', async ({ handle: { ask } }) => {
      expect(await ask.put(['key', DATE])).toEqual(DATE);
      await expect(ask.put(['key', () => {}])).rejects.toMatchObject({ code: 'TROUPE_NOT_PLAIN_DATA' });
      expect(await ask.get('old')).toBe(1);
    });
  }));
