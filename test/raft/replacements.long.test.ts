/** Raft's member changes under concurrent calls and kills. The shipped code runs in simulated processes. */
import { describe, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { onNodes } from '../services/fixtures/scenarios.ts';
import {
  healthOf,
  holds,
  mainOf,
  simulate,
  startError,
  until,
  type World,
  writeTwice,
} from '../services/fixtures/simulated.ts';
import { type Any, SUBJECTS, type Subject } from '../services/fixtures/subjects.ts';
import { allUp } from '../simulate.ts';

const subject = SUBJECTS['raft'] as Subject;
const founders = ['a', 'b', 'c'];
const DISK = { directory: '/data', create: true };
const JOIN = { ...DISK, join: true };
const MAIN = { node: 'main', timeout: 20_000 };
const NON_VOTERS = ['learner', 'witness'];

const onThreads = (members: readonly string[], storage: unknown = DISK) =>
  mainOf(subject, { ...onNodes(subject, ['main'], [...members]), storage });
const inProcesses = (storage: unknown = DISK, processes = founders) => mainOf(subject, { processes, storage });

const call = (world: World, name: string, method: string, ...args: unknown[]): Promise<Any> =>
  world.call(name, ({ handle, error }) => (error ? Promise.reject(error) : handle[method](...args)));

async function rolesIn(world: World, name = 'a'): Promise<Record<string, string>> {
  return Object.fromEntries(await call(world, name, 'listMembers', { timeout: 20_000 }));
}

const withX = (role: string) => ({ a: 'voter', b: 'voter', c: 'voter', x: role });

/** Kills process `name` after more and more time, until `change` has finished before the kill. */
async function killAtEachTime(
  simulation: (run: (world: World) => Promise<void>) => Promise<void>,
  name: string,
  change: (world: World) => Promise<unknown>,
  check: (world: World) => Promise<void>,
): Promise<void> {
  let duration = 0;
  await simulation(async (world) => {
    world.disk(name).slow(2);
    const begin = world.now;
    await change(world);
    duration = world.now - begin;
  });
  for (const step of sweep([...Array(40).keys()]))
    await simulation(async (world) => {
      world.disk(name).slow(2);
      const changing = change(world).catch(() => {});
      await world.sleep(Math.floor((step * duration) / 40));
      world.kill(name, { powerLoss: step % 2 === 1 });
      await changing;
      await check(world);
    });
}

describe.each(NON_VOTERS)('a replaced %s keeps its role', { timeout: 120_000 }, (role) => {
  const threads = (run: (world: World) => Promise<void>, storage: unknown = DISK) =>
    simulate(['a'], onThreads(founders, storage), async (world) => {
      await writeTwice(world, subject);
      await call(world, 'a', 'join', 'x', { ...MAIN, as: role });
      await run(world);
    });

  it.each([DISK, 'memory'])('on threads, twice, until addMember makes it a voter (%j)', (storage) =>
    threads(async (world) => {
      for (let count = 0; count < 2; count++) await call(world, 'a', 'replaceMember', 'x', MAIN);
      expect(await rolesIn(world)).toEqual(withX(role));
      await until(world, 'a', 'isHealthy');
      await call(world, 'a', 'addMember', 'x', MAIN);
      await call(world, 'a', 'replaceMember', 'x', MAIN);
      expect(await rolesIn(world)).toEqual(withX('voter'));
    }, storage),
  );

  it('after a kill at any time', () =>
    killAtEachTime(
      threads,
      'a',
      (world) => call(world, 'a', 'replaceMember', 'x', MAIN),
      async (world) => {
        await world.upgrade('a', onThreads([...founders, 'x']));
        expect([role, undefined]).toContain((await rolesIn(world))['x']);
        await call(world, 'a', 'replaceMember', 'x', MAIN);
        expect(await rolesIn(world)).toEqual(withX(role));
      },
    ));

  it('in another process, whether that runs, is invited at its start or joins by itself', () =>
    simulate([...founders, 'x'], inProcesses(), async (world) => {
      await writeTwice(world, subject);
      await allUp(world);
      await call(world, 'x', 'join', 'x', { as: role });
      const expectRole = async (expected: string): Promise<void> => {
        await world.sleep(3_000);
        expect(await rolesIn(world)).toEqual(withX(expected));
        await until(world, 'a', 'isHealthy');
      };
      const loseDisk = (): void => {
        world.kill('x');
        world.disk('x').wipe();
      };
      await call(world, 'a', 'replaceMember', 'x');
      await expectRole(role);

      loseDisk();
      const replacing = call(world, 'b', 'replaceMember', 'x');
      await world.sleep(5_000);
      await Promise.all([replacing, world.start('x')]);
      await expectRole(role);

      loseDisk();
      await world.upgrade('x', inProcesses(JOIN));
      await expectRole(role);

      await call(world, 'c', 'addMember', 'x');
      await expectRole('voter');
    }));
});

it('a new member that loses its store before its promotion still becomes a voter', () =>
  simulate(['a'], onThreads(founders), async (world) => {
    await writeTwice(world, subject);
    await world.call('a', async ({ handle }) => {
      const stop = new AbortController();
      handle.watch(({ indication }: Any) => indication.configuration?.learners.includes('x') && stop.abort());
      await expect(handle.addMember('x', { ...MAIN, signal: stop.signal })).rejects.toThrow();
    });
    expect(await rolesIn(world)).toEqual(withX('learner'));
    world.kill('a');
    await world.disk('a').remove('/data/x');
    await world.upgrade('a', onThreads([...founders, 'x'], JOIN));
    expect(await rolesIn(world)).toEqual(withX('voter'));
  }));

describe('concurrent replacements', { timeout: 120_000 }, () => {
  const layouts = [
    ['on threads', ['a'], onThreads(founders), ['a', 'a', 'a', 'a']],
    ['in memory', ['a'], onThreads(founders, 'memory'), ['a', 'a', 'a', 'a']],
    ['by their own processes', founders, inProcesses(), ['a', 'b', 'c']],
    ['by other processes', founders, inProcesses(), ['b', 'c', 'a']],
  ] as const;

  it.each(layouts)('take turns %s', async (_, names, main, callers) => {
    for (const seed of sweep([0, 1, 2, 3, 4, 5]))
      await simulate(
        names,
        main,
        async (world) => {
          const receipt = await writeTwice(world, subject);
          await allUp(world);
          const sizes = new Set<number>();
          for (const name of names)
            await world.call(name, ({ handle }) => {
              handle.watch(({ indication }: Any) => {
                if (indication.kind === 'configuration-changed') sizes.add(indication.configuration.voters.length);
              });
            });
          await Promise.all(callers.map((name, at) => call(world, name, 'replaceMember', founders[at % 3])));
          expect([...sizes].sort()).toEqual([2, 3]);
          expect(await rolesIn(world)).toEqual({ a: 'voter', b: 'voter', c: 'voter' });
          expect(await holds(world, subject, receipt)).toBe(true);
        },
        seed,
      );
  });

  it('name the unfinished replacement that they wait for, and continue once it is abandoned', () =>
    simulate([...founders, 'd'], inProcesses(DISK, [...founders, 'd']), async (world) => {
      await writeTwice(world, subject);
      await allUp(world);
      world.kill('d');
      const soon = { timeout: 8_000 };
      await expect(call(world, 'a', 'replaceMember', 'd', soon)).rejects.toMatchObject({ kind: 'outcome-unknown' });
      await expect(call(world, 'b', 'replaceMember', 'c', soon)).rejects.toMatchObject({
        code: 'TROUPE_RAFT_CHANGE_IN_PROGRESS',
        message: expect.stringContaining('the replacement of d is not finished'),
      });
      expect(Object.keys(await rolesIn(world))).toEqual(founders);
      await call(world, 'a', 'removeMember', 'd');
      await call(world, 'b', 'replaceMember', 'c');
    }));
});

describe.each(['addMember', 'join'])('after a kill during %s', { timeout: 120_000 }, (method) => {
  const hasBegun = async (world: World, name: string): Promise<boolean> =>
    (await world.disk(name).list('/data')).some((file) => file === 'x' || file === 'x.joining');
  const finish = async (world: World, name: string, options: object): Promise<void> => {
    expect(await startError(world, name)).toBeUndefined();
    const isFinished = (await rolesIn(world))['x'] === 'voter';
    await call(world, name, isFinished ? 'addMember' : method, 'x', options);
    expect(await rolesIn(world)).toEqual(withX('voter'));
  };

  it('a group on threads starts with the new member listed, and the call can be repeated', () =>
    killAtEachTime(
      (run) => simulate(['a'], onThreads(founders), (world) => writeTwice(world, subject).then(() => run(world))),
      'a',
      (world) => call(world, 'a', method, 'x', MAIN),
      async (world) => {
        await world.upgrade('a', onThreads((await hasBegun(world, 'a')) ? [...founders, 'x'] : founders));
        await finish(world, 'a', MAIN);
      },
    ));

  it('the new process starts with itself listed, and the call can be repeated', () =>
    killAtEachTime(
      (run) =>
        simulate([...founders, 'x'], inProcesses(), async (world) => {
          await writeTwice(world, subject);
          await allUp(world);
          await run(world);
        }),
      'x',
      (world) => call(world, 'x', method, 'x'),
      async (world) => {
        await world.upgrade('x', inProcesses(DISK, (await hasBegun(world, 'x')) ? [...founders, 'x'] : founders));
        await finish(world, 'x', {});
      },
    ));
});

it('a process that runs only former members is not ready', () =>
  simulate(['a'], onThreads(founders), async (world) => {
    await writeTwice(world, subject);
    for (const [at, member] of ['x', 'y', 'z'].entries()) {
      await call(world, 'a', 'addMember', member, MAIN);
      await call(world, 'a', 'removeMember', founders[at]);
    }
    await world.restart('a');
    await world.sleep(2_000);
    const { isReady, parts } = await healthOf(world, 'a');
    expect([isReady, parts.find(({ type }) => type === 'group')?.group?.hasMajority]).toEqual([false, false]);
  }));
