/** A table without a total order, in a system that is restored from a snapshot with calls in flight. */
import { createSystem, type SystemSnapshot } from 'troupe';
import { durableCausal } from 'troupe/broadcast';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { simulate, use } from '../services/fixtures/simulated.ts';
import { bankOf, free } from './fixtures/unordered-bank.ts';

const CALLS = 100;
const seeds = Array.from({ length: repetitions(12) }, (_, seed) => seed);

it.each(seeds.flatMap((seed) => ['memory', 'disk'].map((medium) => [medium, seed] as const)))(
  'answers, and runs no call twice, in %s (seed %i)',
  async (medium, seed) => {
    const Bank = bankOf(durableCausal, free);
    const storage = medium === 'memory' ? medium : { directory: '/data', create: true };
    let restore: SystemSnapshot | undefined;
    async function main() {
      const system = await createSystem({ nodes: 3, logLevel: 'fatal', ...(restore && { restore }) });
      const isAttached = restore !== undefined && seed % 3 > 0;
      const name = 'bank';
      return {
        system,
        handle: await (isAttached
          ? Bank.attach(system, { name })
          : Bank.start(system, { name, storage, nodes: ['n1', 'n2', 'n3'] })),
      };
    }
    await simulate(
      ['a'],
      main,
      async (world) => {
        await world.whenUp('a');
        await world.sleep(world.choose('delay', 3) * 20);
        restore = await use<SystemSnapshot>(world, 'a', async (handle, system) => {
          const addAll = () => Array.from({ length: CALLS / 2 }, () => handle.ask.add(1));
          const [before, snapshot, after] = [addAll(), system.snapshot(), addAll()];
          await Promise.all([...before, ...after]);
          return await snapshot;
        });
        await world.stop('a');
        await world.start('a');
        await world.sleep(medium === 'memory' ? 200 : 4_000);
        const total = await world.call('a', ({ handle }) => handle.ask.total(undefined, { timeout: 1_000 }));
        if (medium === 'disk') expect(total).toBe(CALLS);
        else expect(total).toSatisfy((value: number) => value >= CALLS / 2 && value <= CALLS);
      },
      seed,
    );
  },
);
