import { writeFileSync } from 'node:fs';
import { readdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { defaultChooser } from '@troupe/sim';
import { createSystem, type System } from 'troupe';
import { nats } from 'troupe/nats';
import {
  defineProcessSimulation,
  type ProcessMain,
  type ProcessRunOutcome,
  type ProcessSimulation,
  type ProcessWorld,
  RandomChooser,
  runProcesses,
} from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../../directories.ts';
import { Worker } from './definitions.fixture.ts';

async function main() {
  const system = await createSystem({ nodes: ['left', 'right'] });
  return { system, worker: await system.spawn(Worker, undefined, { node: 'right' }) };
}

/** Runs a scenario against one process without random faults. A failed expectation becomes the violation. */
function scripted<T>(
  a: ProcessMain<T>,
  run: (world: ProcessWorld<{ a: T }>) => Promise<void> | void,
  more: Partial<ProcessSimulation<{ a: T }>> = {},
): Promise<ProcessRunOutcome> {
  return runProcesses<{ a: T }, undefined>(
    { name: 'scripted', processes: { a }, faults: false, run, ...more },
    defaultChooser,
  );
}

/** Expects the run to pass, and returns the reasons of its exits. */
async function exitsOf(running: Promise<ProcessRunOutcome>): Promise<string[]> {
  const { violation, exits } = await running;
  expect(violation).toBeUndefined();
  return exits.map(({ reason }) => reason);
}

const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error) => error.code ?? error.message);

describe('createSystem in a simulated process', () => {
  it('starts simulated nodes with the given names, under virtual time', async () => {
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      expect(await world.call('a', ({ system }) => system.nodes)).toEqual(['main', 'left', 'right']);
      expect(await world.call('a', ({ worker }) => worker.ask.work(4_000))).toBe(1);
      expect(world.now).toBeGreaterThan(4_000);
    });
    expect(await exitsOf(running)).toEqual([]);
  });

  it('follows the restart limit of each node', async () => {
    const start = () => createSystem({ nodes: [{ name: 'once', restarts: 0 }, 'again'] });
    const running = scripted(start, async (world) => {
      await world.whenUp('a');
      await world.call('a', (system) => Promise.all([system.kill('once'), system.kill('again')]));
      await world.sleep(200);
      expect(await world.call('a', (system) => system.nodes)).toEqual(['main', 'again']);
    });
    expect(await exitsOf(running)).toEqual([]);
  });

  it('frees the locks of a worker thread that crashes', async () => {
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      const lock = () => codeOf(world.call('a', ({ worker }) => worker.ask.lock('/data')));
      expect(await lock()).toBe('function');
      await world.call('a', ({ system }) => system.kill('right'));
      await world.sleep(200);
      expect(await lock()).toBe('function');
      expect(await lock()).not.toBe('function');
    });
    expect(await exitsOf(running)).toEqual([]);
  });

  it('connects processes through the simulated broker, and loads definitions from a URL', async () => {
    const definitions = new URL('./definitions.fixture.ts', import.meta.url);
    async function joinCluster({ name }: { readonly name: string }): Promise<System> {
      const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: name });
      const system = await createSystem({ nodes: 1, cluster, definitions });
      if (name === 'b') await system.spawn(Worker, undefined, { offer: true });
      return system;
    }
    const simulation = defineProcessSimulation({
      name: 'cluster',
      processes: { a: joinCluster, b: joinCluster },
      faults: false,
      async run(world) {
        await Promise.all(world.processes.map(world.whenUp));
        await world.sleep(2_000);
        const [worker] = await world.call('a', (system) => system.find(Worker));
        const work = () => codeOf(world.call('a', async () => await worker?.ask.work(1, { timeout: 300 })));
        expect(await work()).toBe(1);
        world.partition(['a'], 1_000);
        expect(await work()).toBe('TROUPE_ASK_TIMEOUT');
        await world.sleep(4_000);
        expect(await work()).toBeGreaterThan(1);
      },
    });
    expect(await exitsOf(runProcesses(simulation, defaultChooser))).toEqual([]);
  });

  it('gives code outside actors virtual time and seeded randomness', async () => {
    const start: ProcessMain<number[]> = async ({ now, sleep, random }) => {
      const began = now();
      await sleep(1_234);
      return [now() - began, random()];
    };
    const running = scripted(start, async (world) => {
      await world.whenUp('a');
      expect(await world.call('a', (measured) => measured)).toEqual([1_234, 0]);
    });
    expect(await exitsOf(running)).toEqual([]);
  });

  it('creates a real system again after the run', async () => {
    await scripted(main, (world) => world.whenUp('a'));
    await using system = await createSystem();
    expect(await (await system.spawn(Worker)).ask.now()).toBeCloseTo(Date.now(), -5);
  });
});

describe('a call from a client', () => {
  it('is not delivered while the process is starting or down, or if it exits before the request arrives', async () => {
    let ran = 0;
    const running = scripted(main, async (world) => {
      const call = () => codeOf(world.call('a', () => ran++));
      expect(await call()).toBe('TROUPE_SIM_NOT_DELIVERED');
      await world.whenUp('a');
      world.pause('a', 100);
      world.after(50, () => world.kill('a'));
      expect(await call()).toBe('TROUPE_SIM_NOT_DELIVERED');
      expect(await call()).toBe('TROUPE_SIM_NOT_DELIVERED');
      await world.start('a');
      await world.sleep(500);
    });
    expect(await exitsOf(running)).toEqual(['killed']);
    expect(ran).toBe(0);
  });

  it('has an unknown outcome if the process exits during the request, or the timeout passes', async () => {
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      const late = world.call('a', ({ worker }) => worker.ask.work(100), { timeout: 20 });
      expect(await codeOf(late)).toBe('TROUPE_SIM_OUTCOME_UNKNOWN');
      expect(await world.call('a', ({ worker }) => worker.ask.work(0))).toBe(2);
      world.after(50, () => world.kill('a', { powerLoss: true }));
      expect(await codeOf(world.call('a', ({ worker }) => worker.ask.work(100)))).toBe('TROUPE_SIM_OUTCOME_UNKNOWN');
    });
    expect(await exitsOf(running)).toEqual(['power-loss']);
  });

  it("rejects with the request's own error, and the process stays up", async () => {
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      expect(await codeOf(world.call('a', () => Promise.reject(new Error('no stock'))))).toBe('no stock');
    });
    expect(await exitsOf(running)).toEqual([]);
  });
});

describe('requested faults', () => {
  it('a killed incarnation runs no more code, and the next one starts afresh', async () => {
    const steps: string[] = [];
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      const slept = world.call('a', () => world.sleep(100).finally(() => steps.push('slept')));
      const asked = world.call('a', ({ worker }) => worker.ask.work(100).finally(() => steps.push('asked')));
      world.after(50, () => world.kill('a'));
      await Promise.allSettled([slept, asked]);
      await world.sleep(20_000);
      expect(world.status('a')).toBe('down');
      await world.start('a');
      expect(await world.call('a', ({ worker }) => worker.ask.work(1))).toBe(1);
    });
    expect(await exitsOf(running)).toEqual(['killed']);
    expect(steps).toEqual([]);
  });

  it('a pause holds the main thread and the workers, and keeps the order of requests', async () => {
    const running = scripted(
      main,
      async (world) => {
        await world.whenUp('a');
        const { worker } = await world.call('a', (offered) => offered);
        await world.call('a', () => worker.tell.work(100));
        const began = world.now;
        world.pause('a', 1_000);
        const order: number[] = [];
        const first = world.call('a', () => order.push(1));
        // This request arrives in the tick in which the pause ends.
        await world.sleep(999);
        await Promise.all([first, world.call('a', () => order.push(2))]);
        expect(order).toEqual([1, 2]);
        expect(world.now - began).toBeGreaterThan(1_000);
      },
      { always: { 'no work in the pause': ({ now, actors }) => now > 1_000 || !actors(Worker)[0]?.state.done } },
    );
    expect(await exitsOf(running)).toEqual([]);
  });

  it('a graceful stop lets a request in progress finish, unless handleSigterm is off', async () => {
    for (const [handleSigterm, result] of [
      [true, 1],
      [false, 'TROUPE_SIM_OUTCOME_UNKNOWN'],
    ] as const) {
      const start = async () => await (await createSystem({ nodes: 1, handleSigterm })).spawn(Worker);
      const running = scripted(start, async (world) => {
        await world.whenUp('a');
        const call = codeOf(world.call('a', (worker) => worker.ask.work(500)));
        await world.sleep(50);
        await world.stop('a');
        expect(await call).toBe(result);
      });
      expect(await exitsOf(running)).toEqual(['stopped']);
    }
  });

  it("SIGTERM reaches the application's listener, and SIGKILL follows if the process stays", async () => {
    const listeners = process.listenerCount('SIGTERM');
    const signalled: number[] = [];
    const start: ProcessMain<void> = ({ incarnation }) => {
      process.once('SIGTERM', () => {
        signalled.push(incarnation);
        if (incarnation === 2) process.exit(0);
      });
    };
    const running = scripted(start, async (world) => {
      await world.whenUp('a');
      await world.restart('a');
      expect(world.now).toBeGreaterThan(10_000);
      await world.stop('a');
    });
    expect(await exitsOf(running)).toEqual(['killed', 'stopped']);
    expect(signalled).toEqual([1, 2]);
    expect(process.listenerCount('SIGTERM')).toBe(listeners);
  });

  it('an upgrade replaces main for all later starts', async () => {
    const running = scripted<string>(
      () => 'old',
      async (world) => {
        await world.whenUp('a');
        await world.upgrade('a', () => 'new');
        world.kill('a');
        await world.start('a');
        expect(await world.call('a', (version) => version)).toBe('new');
      },
    );
    expect(await exitsOf(running)).toEqual(['stopped', 'killed']);
  });

  it('only a power loss takes unsynced files, and only from its own process', async () => {
    const kept = new Set<string>();
    const simulation = defineProcessSimulation({
      name: 'disks',
      processes: { a: () => {}, b: () => {} },
      faults: false,
      async run(world) {
        for (const name of world.processes) await world.disk(name).writeFile(`/of-${name}`, 'text');
        world.kill('a', { powerLoss: true });
        world.kill('b');
        for (const name of world.processes) kept.add(`${name}: ${await world.disk(name).list('/')}`);
      },
    });
    for (let seed = 0; seed < 12; seed++) await exitsOf(runProcesses(simulation, new RandomChooser(seed)));
    expect([...kept].sort()).toEqual(['a: ', 'a: of-a', 'b: of-b']);
  });
});

describe('an exit', () => {
  it('follows a main that rejects, is visible to properties, and is followed by a restart', async () => {
    const start: ProcessMain<number> = ({ incarnation }) =>
      incarnation < 3 ? Promise.reject(new Error('not yet')) : 3;
    const sometimes = { 'an exit is seen': ({ exits }: { exits: readonly unknown[] }) => exits.length > 0 };
    const outcome = await scripted(start, (world) => world.whenUp('a'), { sometimes });
    expect(outcome).toMatchObject({ violation: undefined, reached: ['an exit is seen'] });
    expect(outcome.exits).toMatchObject(
      [1, 2].map((incarnation) => ({ incarnation, reason: 'failed', error: { message: 'not yet' } })),
    );
  });

  it('follows a system that exceeds its restart limit', async () => {
    const start = async () => await (await createSystem({ supervision: { intensity: 0 } })).spawn(Worker);
    const { violation, exits } = await scripted(start, async (world) => {
      await world.whenUp('a');
      await world.call('a', (worker) => worker.tell.fail());
      await world.sleep(100);
    });
    expect(violation).toBeUndefined();
    expect(exits).toMatchObject([{ reason: 'failed', error: expect.any(Error) }]);
  });

  it('waits for the last of two systems, and is final if no system failed', async () => {
    const running = scripted(
      () => Promise.all([createSystem(), createSystem({ nodes: 1 })]),
      async (world) => {
        await world.whenUp('a');
        await world.call('a', ([first]) => first.drain());
        await world.sleep(100);
        await world.call('a', ([, second]) => second.drain());
        await world.sleep(5_000);
        expect(world.status('a')).toBe('down');
      },
    );
    expect(await exitsOf(running)).toEqual(['completed']);
  });

  it('does not follow process.exit on a worker thread, which ends only that thread', async () => {
    const running = scripted(main, async (world) => {
      await world.whenUp('a');
      expect(await codeOf(world.call('a', ({ worker }) => worker.ask.exit()))).toBe('TROUPE_NODE_DOWN');
      await world.sleep(3_000);
      expect(await world.call('a', ({ worker }) => worker.ask.work(1))).toBe(1);
    });
    expect(await exitsOf(running)).toEqual([]);
  });

  it('follows process.exit, after which a new system does nothing', async () => {
    let hasSpawned = false;
    const start: ProcessMain<void> = async ({ incarnation }) => {
      if (incarnation > 1) return;
      try {
        process.exit(3);
      } catch {
        await main();
        hasSpawned = true;
      }
    };
    expect(await exitsOf(scripted(start, (world) => world.whenUp('a')))).toEqual(['failed']);
    expect(hasSpawned).toBe(false);
  });
});

describe('a run fails if', () => {
  it('a process never comes up, and reports its last error', async () => {
    const { violation } = await scripted(
      () => createSystem({ nodes: 0 }),
      async () => {},
    );
    expect(violation).toMatchObject({
      property: 'every process is up',
      message: expect.stringContaining('TROUPE_OPTION_INVALID'),
    });
  });

  it('the scenario never ends', async () => {
    const { violation } = await scripted(main, () => new Promise(() => {}));
    expect(violation).toMatchObject({ kind: 'eventually', property: 'the scenario ends' });
  });

  it('an eventually property never holds', async () => {
    const { violation } = await scripted(main, () => {}, { eventually: { never: () => false } });
    expect(violation).toMatchObject({ kind: 'eventually', property: 'never', events: expect.any(Number) });
  });

  it.each([
    ['TROUPE_SIM_TIME', () => Date.now()],
    ['TROUPE_SIM_RANDOM', () => Math.random()],
    ['TROUPE_SIM_TIMER', () => setTimeout(() => {}, 1)],
    ['TROUPE_SIM_UNHANDLED', () => void Promise.reject(new Error('forgotten'))],
  ])("main causes %s with nodeApis: 'reject'", async (property, start) => {
    expect((await scripted<unknown>(start, async () => {}, { nodeApis: 'reject' })).violation).toMatchObject({
      property,
    });
  });

  it('main opens a real socket or writes a real file, and neither happens', async () => {
    const directory = testDirectory();
    const server = createServer();
    const starts = {
      'net.Server.listen': () => server.listen(0, '127.0.0.1'),
      'fs/promises.writeFile': () => writeFile(join(directory, 'async'), ''),
      'fs.writeFileSync': () => writeFileSync(join(directory, 'sync'), ''),
    };
    for (const [name, start] of Object.entries(starts))
      expect((await scripted<unknown>(start, async () => {}, { nodeApis: 'reject' })).violation?.message).toContain(
        `Cannot call ${name}`,
      );
    expect([server.listening, await readdir(directory)]).toEqual([false, []]);
  });

  it('main awaits something real', async () => {
    const real = Promise.withResolvers<void>();
    const running = scripted(
      () => real.promise,
      () => void setImmediateOutside(real.resolve),
      { nodeApis: 'reject' },
    );
    expect((await running).violation).toMatchObject({ property: 'TROUPE_SIM_ESCAPE' });
  });

  it('the scenario names an unknown process', async () => {
    const { violation } = await scripted(main, (world) => world.kill('z' as never));
    expect(violation).toMatchObject({ property: 'TROUPE_SIM_DEFINITION', message: expect.stringContaining("'z'") });
  });
});

/** Captured before the guards are installed. */
const setImmediateOutside = setImmediate;

it.each([
  [{ processes: {} }, 'processes'],
  [{ processes: { 'a/b': main } }, 'a process name'],
  [{ processes: { a: 1 } }, "main of process 'a'"],
  [{ upgrades: { z: main } }, 'upgrades'],
  [{ faults: { processes: { kill: false } } }, 'faults.processes'],
  [{ faults: { processes: { gapMax: -1 } } }, 'gapMax'],
  [{ faults: { processes: { crashes: () => 2 } } }, 'crashes(1)'],
  [{ safetyTicks: 0.5 }, 'safetyTicks'],
  [{ shownActors: ['Worker'] }, 'shownActors'],
])('rejects the invalid definition %j', async (wrong, text) => {
  await expect(scripted(main, () => {}, wrong as never)).rejects.toMatchObject({
    code: 'TROUPE_SIM_DEFINITION',
    message: expect.stringContaining(text),
  });
});

it.each([
  [undefined, true],
  [[Worker], true],
  [[], false],
])('reports only the actors in shownActors (case %#)', async (shownActors, isShown) => {
  const more = { finally: { fails: () => false }, ...(shownActors && { shownActors }) };
  const { violation } = await scripted(main, () => {}, more);
  expect(violation?.states[0]?.state.includes('Worker')).toBe(isShown);
});

it('finishes process.nextTick callbacks, and so streams, within the event that caused them', async () => {
  const running = scripted(main, async (world) => {
    await world.whenUp('a');
    const began = world.now;
    for (let depth = 0; depth < 20; depth++) {
      for (let awaited = 0; awaited < depth; awaited++) await null;
      await new Promise((resolve) => process.nextTick(resolve));
    }
    expect(world.now).toBe(began);
    const work = ({ worker }: Awaited<ReturnType<typeof main>>) =>
      Readable.from([1, 1, 1])
        .map((ticks) => worker.ask.work(ticks))
        .toArray();
    expect(await world.call('a', work)).toEqual([1, 2, 3]);
  });
  expect(await exitsOf(running)).toEqual([]);
});

it('counts no fault of the broker when a process without a connection pauses', async () => {
  const running = scripted(main, async (world) => {
    await world.whenUp('a');
    world.pause('a', 10);
    await world.sleep(20);
  });
  expect((await running).faults).toEqual({});
});

describe('random faults', () => {
  const simulation = defineProcessSimulation({
    name: 'faults',
    processes: { a: main, b: main, c: main },
    upgrades: { a: () => main() },
    faults: { processes: { gapMax: 500 }, clocks: { jumpMax: 1_000 as never } },
    run: () => {},
  });

  it('include every kind, and all processes are up afterwards', async () => {
    const kinds = new Set<string>();
    for (let seed = 0; seed < 20; seed++) {
      const { violation, faults } = await runProcesses(simulation, new RandomChooser(seed));
      expect(violation).toBeUndefined();
      for (const kind of Object.keys(faults)) kinds.add(kind);
    }
    const expected = ['kill', 'power loss', 'outage', 'stop', 'upgrade', 'pause', 'thread crash', 'clock jump'];
    expect([...kinds]).toEqual(expect.arrayContaining(expected));
  });

  it('keep no more processes down than the limit', async () => {
    let most = 0;
    const limited = defineProcessSimulation({
      ...simulation,
      faults: { processes: { gapMax: 200, crashes: () => 1, threadCrashes: false } },
      always: {
        count({ processes }) {
          most = Math.max(most, processes.filter(({ status }) => status === 'down' || status === 'stopping').length);
          return true;
        },
      },
    });
    for (let seed = 0; seed < 10; seed++) await exitsOf(runProcesses(limited, new RandomChooser(seed)));
    expect(most).toBe(1);
  });
});
