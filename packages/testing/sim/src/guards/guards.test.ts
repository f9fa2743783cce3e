import { expect, test } from 'vitest';
import { runActors } from '../actors/actor-run.ts';
import { defineActorSimulation } from '../actors/actor-simulation.ts';
import { defaultChooser } from '../choices/chooser.ts';
import { SANDBOX_DEFAULTS } from '../run/sandbox-options.ts';
import { simulate } from '../run/simulate.ts';
import { type Act, Offender } from './guards.fixture.ts';
import { installGuards } from './guards.ts';

const doing = (what: Act) =>
  runActors(
    defineActorSimulation({
      name: 'offence',
      nodes: 1,
      options: {},
      livenessTicks: 6_000,
      run: async (system) => {
        const offender = await system.spawn(Offender, undefined, { node: 'n1' });
        await offender.ask.act(what);
      },
    }),
    defaultChooser,
  );

test.each<[Act, string]>([
  ['Date.now', 'TROUPE_SIM_TIME'],
  ['new Date()', 'TROUPE_SIM_TIME'],
  ['performance.now', 'TROUPE_SIM_TIME'],
  ['performance.mark', 'TROUPE_SIM_TIME'],
  ['process.hrtime', 'TROUPE_SIM_TIME'],
  ['Math.random', 'TROUPE_SIM_RANDOM'],
  ['setTimeout', 'TROUPE_SIM_TIMER'],
  ['setInterval', 'TROUPE_SIM_TIMER'],
  ['setImmediate', 'TROUPE_SIM_TIMER'],
  ['timers/promises', 'TROUPE_SIM_TIMER'],
  ['scheduler.wait', 'TROUPE_SIM_TIMER'],
  ['scheduler.yield', 'TROUPE_SIM_TIMER'],
  ['AbortSignal.timeout', 'TROUPE_SIM_TIMER'],
  ['fetch', 'TROUPE_SIM_NETWORK'],
  ['crypto.randomUUID', 'TROUPE_SIM_RANDOM'],
  ['crypto.getRandomValues', 'TROUPE_SIM_RANDOM'],
  ['randomBytes', 'TROUPE_SIM_RANDOM'],
  ['randomInt', 'TROUPE_SIM_RANDOM'],
  ['DateTimeFormat#format', 'TROUPE_SIM_TIME'],
  ['DateTimeFormat#formatToParts', 'TROUPE_SIM_TIME'],
  ['date.constructor', 'TROUPE_SIM_TIME'],
  ['event.timeStamp', 'TROUPE_SIM_TIME'],
  ['performance.timeOrigin', 'TROUPE_SIM_TIME'],
  ['nodeTiming.duration', 'TROUPE_SIM_TIME'],
  ['process.cpuUsage', 'TROUPE_SIM_TIME'],
  ['os.loadavg', 'TROUPE_SIM_TIME'],
  ['new File()', 'TROUPE_SIM_TIME'],
  ['Atomics.wait', 'TROUPE_SIM_TIMER'],
  ['process.memoryUsage.rss', 'TROUPE_SIM_RANDOM'],
  ['randomUUIDv7', 'TROUPE_SIM_RANDOM'],
  ['ECDH#generateKeys', 'TROUPE_SIM_RANDOM'],
  ['an ECDSA signature', 'TROUPE_SIM_RANDOM'],
])('an actor that uses %s fails its run with %s', async (what, code) => {
  const { violation } = await doing(what);
  expect(violation).toMatchObject({ kind: 'error', property: code });
  // The first stack frame is the line to fix.
  expect(violation?.message).toMatch(/^TroupeError: Cannot (call|read).*\n +at .*guards\.fixture\.ts/);
});

test.each<Act>([
  'a date of its own',
  'a date formatter with a date',
  'a file with a date',
  'an abort signal',
  'an Ed25519 signature',
  'microtask',
  'tick',
])('an actor may use %s', async (what) => {
  expect((await doing(what)).violation).toBeUndefined();
});

test('an actor that resumes after real file I/O fails its run with TROUPE_SIM_ESCAPE', async () => {
  const { violation } = await runActors(
    defineActorSimulation({
      name: 'escape',
      nodes: 1,
      options: {},
      livenessTicks: 10_000_000,
      run: async (system, world) => {
        const offender = await system.spawn(Offender, undefined, { node: 'n1' });
        const answer = offender.ask.act('file', { timeout: Number.POSITIVE_INFINITY });
        let isThere = false;
        void answer.then(() => {
          isThere = true;
        });
        while (!isThere) await world.sleep(1);
      },
    }),
    defaultChooser,
  );
  expect(violation?.property).toBe('TROUPE_SIM_ESCAPE');
});

test('file I/O that completes after virtual time has run out is reported as TROUPE_SIM_ESCAPE, not as a hang', async () => {
  const { violation } = await runActors(
    defineActorSimulation({
      name: 'late-escape',
      nodes: 1,
      options: {},
      run: async (system) => {
        const offender = await system.spawn(Offender, undefined, { node: 'n1' });
        await offender.ask.act('file', { timeout: Number.POSITIVE_INFINITY });
      },
    }),
    defaultChooser,
  );
  expect(violation?.property).toBe('TROUPE_SIM_ESCAPE');
});

test('an unhandled rejection fails its run with TROUPE_SIM_UNHANDLED', async () => {
  // Remove the test runner's listener, which would report the rejection as a test failure.
  const others = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection');
  try {
    const { violation } = await runActors(
      defineActorSimulation({
        name: 'rejection',
        nodes: 1,
        options: {},
        run: async (system, world) => {
          const offender = await system.spawn(Offender, undefined, { node: 'n1' });
          offender.tell.reject();
          await world.sleep(10);
        },
      }),
      defaultChooser,
    );
    expect(violation?.property).toBe('TROUPE_SIM_UNHANDLED');
  } finally {
    for (const other of others) process.on('unhandledRejection', other);
  }
});

test('process.nextTick is still reported after a test runner has assigned the original', () => {
  const { nextTick } = process;
  let calls = 0;
  const uninstall = installGuards({ isRunning: true, disturb: () => calls++ }, {} as never);
  for (const assigned of [nextTick, process.nextTick]) {
    process.nextTick = assigned;
    process.nextTick(() => {});
  }
  uninstall();
  expect(calls).toBe(2);
  expect(process.nextTick).toBe(nextTick);
});

test('the guards are removed after a run', async () => {
  const before = [Date, Date.now, Math.random, setTimeout, fetch, performance.now, process.nextTick];
  const formatter = new Intl.DateTimeFormat('en');
  await doing('Math.random');
  expect([Date, Date.now, Math.random, setTimeout, fetch, performance.now, process.nextTick]).toEqual(before);
  expect(Object.hasOwn(performance, 'now')).toBe(false);
  expect(Date.now()).toBeGreaterThan(0);
  expect(new Date(0).constructor).toBe(Date);
  expect(formatter.format).toBe(formatter.format);
});

/** Runs one seed on a worker thread. */
const simulated = (argument: Act | 'loop') =>
  simulate({
    ...SANDBOX_DEFAULTS,
    loader: new URL('./loader.fixture.ts', import.meta.url).href,
    argument,
    strategy: 'random',
    from: 0,
    seeds: 1,
    stallMilliseconds: 500,
  });

test.each<[Act, string]>([
  ['Math.random, kept', 'TROUPE_SIM_RANDOM'],
  ['Date.now, kept', 'TROUPE_SIM_TIME'],
  ['randomFillSync, kept', 'TROUPE_SIM_RANDOM'],
])('a function captured at module load time is guarded too: %s', async (what, code) => {
  const { found } = await simulated(what);
  expect(found?.violation).toMatchObject({ kind: 'error', property: code });
  expect(found?.violation.message).toMatch(/ctx\./);
});

test('a handler that hangs is reported with its node, actor and message', async () => {
  const { found } = await simulated('loop');
  expect(found?.violation.property).toBe('TROUPE_SIM_ENDLESS');
  expect(found?.violation.message).toMatch(/n1\/offender#\d+ handling 'loop'/);
});
