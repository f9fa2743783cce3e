import { createSystem } from 'troupe';
import type { ProcessProperties, ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { NODES, SERVICES, type StartService, startPaxos } from './fixtures/durable-services.ts';

const SEEDS = Number(process.env['TROUPE_POWER_SEEDS'] ?? repetitions(3));
/** A power loss undoes an unsynced change in half of the seeds. */
const MARKER_SEEDS = 6;
/** Added to each disk step, so that a sync takes much longer than a message. @units ticks */
const SLOW = 30;

const DIRECTORY = 'data';

type World<T> = ProcessWorld<{ a: T }>;

/** Runs a scenario on one process. It fails if the process ever fails to start. */
async function simulate<T>(
  main: () => Promise<T>,
  run: (world: World<T>) => Promise<void>,
  seeds = SEEDS,
): Promise<void> {
  const always: ProcessProperties<undefined> = {
    'every start succeeds': ({ exits }) => exits.at(-1)?.reason !== 'failed' || String(exits.at(-1)?.error),
  };
  for (let seed = 0; seed < seeds; seed++)
    await simulateProcesses<{ a: T }>({ processes: { a: main }, safetyTicks: 120_000, always, seed }, run);
}

/** Kills the process, with or without a power loss, and starts it again. */
function interrupt<T>(world: World<T>, powerLoss: boolean): void {
  world.kill('a', { powerLoss });
  world.disk('a').slow(0);
  void world.start('a');
}

/** Interrupts each start at a random time. Later attempts get more time, so that one completes. */
async function interruptFirstStart<T>(world: World<T>): Promise<void> {
  for (let attempt = 1; world.status('a') !== 'up'; attempt++) {
    await world.sleep(1 + world.choose('start runs for', 40 * attempt));
    if (world.status('a') !== 'up') interrupt(world, world.choose('power loss', 2) === 1);
  }
}

/** Slows the disk, and resolves within a few ticks after a path has appeared or disappeared. */
async function untilExists<T>(world: World<T>, path: string, exists = true): Promise<void> {
  const disk = world.disk('a');
  disk.slow(10);
  let isSeen = false;
  while (!isSeen) {
    // The checks overlap, because each takes as long as a step of the process.
    void disk.exists(`${DIRECTORY}/${path}`).then((found) => {
      isSeen ||= found === exists;
    });
    await world.sleep(2);
  }
}

describe('a kill before the creation marker is synced, and then a power loss', () => {
  const main = async () => (SERVICES['raft'] as StartService)(await createSystem({ nodes: NODES }), DIRECTORY);

  it('leaves no unfinished store without its marker', () =>
    simulate(
      main,
      async (world) => {
        await untilExists(world, 'n1.creating');
        interrupt(world, false);
        await untilExists(world, 'n2');
        interrupt(world, true);
        await world.whenUp('a');
      },
      MARKER_SEEDS,
    ));

  it('does not bring the marker back to a store that has run', () =>
    simulate(
      main,
      async (world) => {
        await untilExists(world, 'n1.creating');
        await untilExists(world, 'n1.creating', false);
        interrupt(world, false);
        await world.whenUp('a');
        const written = await world.call('a', (service) => service.write('key'));
        interrupt(world, true);
        await world.whenUp('a');
        expect(await world.call('a', (service) => service.has('key', written))).toBe(true);
      },
      MARKER_SEEDS,
    ));
});

describe('after a power loss', () => {
  for (const [name, start] of Object.entries(SERVICES))
    it(`${name}: a first start can be repeated, and every acknowledged write is kept`, () =>
      simulate(
        async () => start(await createSystem({ nodes: NODES }), DIRECTORY),
        async (world) => {
          await interruptFirstStart(world);
          const acknowledged = new Map<string, number>();
          for (let round = 0; round < 3; round++) {
            world.disk('a').slow(SLOW);
            const writes = [0, 1, 2].map(async (client) => {
              const key = `${round}-${client}`;
              await world.sleep(world.choose('client waits', 3 * SLOW));
              acknowledged.set(key, await world.call('a', (service) => service.write(key)));
            });
            await Promise.race(writes);
            await world.sleep(world.choose('power lasts', SLOW / 2));
            interrupt(world, true);
            await Promise.all([Promise.allSettled(writes), world.whenUp('a')]);
          }
          for (const [key, written] of acknowledged)
            expect(await world.call('a', (service) => service.has(key, written)), key).toBe(true);
        },
      ));

  it('a majority of Paxos acceptors remembers the ballot that elected the leader', () =>
    simulate(
      async () => startPaxos(await createSystem({ nodes: NODES }), DIRECTORY),
      async (world) => {
        const statuses = async () => {
          const all = await world.call('a', (handle) => handle.status());
          return [...all.values()].flatMap((status) => (status instanceof Error ? [] : [status]));
        };
        await world.whenUp('a');
        for (let round = 0; round < 5; round++) {
          world.disk('a').slow(SLOW);
          let ballot: number | undefined;
          while (ballot === undefined) ballot = (await statuses()).find(({ role }) => role === 'leader')?.ballot;
          interrupt(world, true);
          await world.whenUp('a');
          const promised = (await statuses()).map((status) => status.ballot);
          expect(promised.filter((each) => each >= ballot).length, `${promised} after ${ballot}`).toBeGreaterThan(1);
        }
      },
    ));
});
