import { syncBuiltinESMExports } from 'node:module';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import workerThreads, { type Worker } from 'node:worker_threads';
import { build } from 'rolldown';
import type { RefOf } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Journal } from '../actors/fixtures/journal.ts';
import { Any, Crowd, Leaf, OneForAll } from '../actors/fixtures/tree.ts';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { hash } from './fixtures/tasks.ts';
import { Teller, Victim } from './fixtures/victims.ts';
import { running, settled } from './running.ts';

/** Makes the next `count` workers fail to start, as when the operating system has reached its thread limit. */
function refuseThreads(count: number): Disposable {
  const { Worker: Real } = workerThreads;
  const use = (Worker: typeof Real): void => {
    workerThreads.Worker = Worker;
    syncBuiltinESMExports();
  };
  let left = count;
  use(
    class extends Real {
      constructor(...args: ConstructorParameters<typeof Real>) {
        if (left-- > 0) throw Object.assign(new Error('EAGAIN'), { code: 'ERR_WORKER_INIT_FAILED' });
        super(...args);
      }
    },
  );
  return { [Symbol.dispose]: () => use(Real) };
}

it('a bundled system fails with advice to use the bundler plugin', async () => {
  const folder = testDirectory();
  const input = fileURLToPath(import.meta.resolve('troupe'));
  const file = join(folder, 'bundle.mjs');
  await build({ input, platform: 'node', output: { file, codeSplitting: false }, logLevel: 'silent' });
  const { createSystem } = await import(pathToFileURL(file).href);
  await expect(createSystem({ nodes: 1, logLevel: 'fatal' })).rejects.toMatchObject({
    code: 'TROUPE_NODE_START',
    message: expect.stringContaining('is missing because Troupe was bundled: use the plugin in'),
  });
});

describe('when a thread cannot be created', () => {
  it('a system fails to start, and reports why', async () => {
    using _ = refuseThreads(1);
    expect(await running({ nodes: 2 }).catch((error) => error)).toMatchObject({
      code: 'TROUPE_NODE_START',
      message: 'Cannot start node n1: its thread could not be created: EAGAIN.',
      cause: { code: 'ERR_WORKER_INIT_FAILED' },
    });
  });

  it('a node restart is retried with backoff', async () => {
    const backoff = { min: 20, factor: 2, jitter: 0 };
    await using run = await running({ nodes: [{ name: 'n1', restarts: 100, backoff }, { name: 'n2' }] });
    const { system } = run;
    const victim = await system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    using _ = refuseThreads(2);
    const up = run.event('node-up');
    await system.kill('n1');
    await up;
    const downs = run.events.flatMap((event) => (event.type === 'node-down' ? [[event.reason, event.delay]] : []));
    const refused = 'its thread could not be created';
    expect(downs).toEqual([
      ['it was killed by order of the program', 0],
      [refused, 20],
      [refused, 40],
    ]);
    await until(async () => (await settled(victim.ask.get())) === 0);
  });

  it('supervisors keep starting other children, and restart a whole group once the node is up', {
    tags: 'full',
  }, async () => {
    const backoff = { min: 1_500, jitter: 0 };
    await using run = await running({ nodes: [{ name: 'n1', backoff }] });
    const { system } = run;
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    for (const definition of [OneForAll, Any]) {
      const top = await system.spawn(definition, journal, { node: 'main' });
      const away = await top.ask.start({ id: 'away', node: 'n1' });
      const near = await top.ask.start({ id: 'near', node: 'main' });
      using _ = refuseThreads(1);
      await system.kill('n1');
      let isUp = false;
      const up = system.whenUp('n1').then(() => {
        isUp = true;
      });
      const late = await top.ask.start({ id: 'late', node: 'main' });
      expect([await late.ask.serve(), isUp]).toEqual([1, false]);
      await up;
      await until(async () => (await settled(away.ask.serve())) === 1);
      expect(await near.ask.serve()).toBe(1);
      expect(await late.ask.serve()).toBe(definition === OneForAll ? 1 : 2);
    }
  });

  it('a compute task fails after a second attempt, a later task tries again, and the system stops normally', async () => {
    await using run = await running({});
    using _ = refuseThreads(2);
    await expect(run.system.compute(hash, 'a')).rejects.toMatchObject({
      code: 'TROUPE_COMPUTE_LOST',
      cause: { code: 'ERR_WORKER_INIT_FAILED' },
    });
    await until(async () => /^ca978112/.test(await run.system.compute(hash, 'a').catch(() => '')));
  });
});

describe('nodes', () => {
  it('start a few at a time, so that each gets its full start timeout', async () => {
    const most = 4 * availableParallelism();
    let starting = 0;
    let peak = 0;
    const started = (worker: Worker): void => {
      peak = Math.max(peak, ++starting);
      worker.once('message', () => starting--);
    };
    process.on('worker', started);
    try {
      await using run = await running({ nodes: most + 3 });
      expect(run.system.nodes).toHaveLength(most + 4);
    } finally {
      process.off('worker', started);
    }
    expect(starting).toBe(0);
    expect(peak).toBe(most);
  });
});

describe('a node and its supervised actors are restarted when it', () => {
  const ways: readonly [name: string, kill: (victim: Awaited<ReturnType<typeof spawn>>) => unknown, reason: RegExp][] =
    [
      ['calls process.exit in a handler', (victim) => victim.tell.exit(3), /code 3/],
      ['calls process.exit and an exit listener throws', (victim) => victim.tell.exitInVain(4), /code 4/],
      ['throws in a timer', (victim) => victim.tell.throwInTimer(), /TypeError: thrown by a timer/],
      [
        'throws a value that cannot be converted to a string',
        (victim) => victim.tell.throwOdd(),
        /threw outside of an actor/,
      ],
      ['has an unhandled rejection', (victim) => victim.tell.rejectUnhandled(), /RangeError: rejected/],
      ['exceeds its resource limits', (victim) => victim.tell.fillHeap(), /resourceLimits/],
      [
        'hangs in a loop',
        (victim) => victim.tell.hang(),
        /unresponsive for \d+ ms.*in a loop that takes \d+% of a CPU/,
      ],
    ];
  const spawn = async (system: Awaited<ReturnType<typeof running>>['system']) =>
    system.spawn(Victim, undefined, { node: 'n1', name: 'victim', restart: 'permanent' });

  for (const [name, kill, reason] of ways) {
    it(name, async () => {
      await using run = await running({
        nodes: [{ name: 'n1', resourceLimits: { maxOldGenerationSizeMb: 24 }, hangTimeout: 1_500 }, { name: 'n2' }],
      });
      const { system } = run;
      const victim = await spawn(system);
      victim.tell.add(3);
      expect(await victim.ask.get()).toBe(3);
      const down = run.event('node-down');
      const up = run.event('node-up');
      const bystander = await system.spawn(Victim, undefined, { node: 'n1' });
      const open = Promise.allSettled([bystander.ask.never(), bystander.ask.never()]);
      kill(victim);
      expect((await down).reason).toMatch(reason);
      // Each ask gets its own error, which has the reason and that ask's call site.
      const errors = (await open).map((result) => (result as PromiseRejectedResult).reason as Error);
      for (const error of errors) {
        expect(error).toMatchObject({ code: 'TROUPE_NODE_DOWN', data: { node: 'n1', isGone: false } });
        expect(error.message).toMatch(reason);
        expect(error.stack?.match(/in answer to/g)).toHaveLength(1);
      }
      expect(errors[0]).not.toBe(errors[1]);
      await up;
      // The actor restarts from init, with the same ref and name.
      await until(async () => (await settled(victim.ask.get())) === 0);
      expect(await system.whereis('victim')).toBe(victim);
      victim.tell.add(4);
      expect(await victim.ask.get()).toBe(4);
    });
  }

  it('is killed twice in a row', async () => {
    await using run = await running({ nodes: 2 });
    const victim = await spawn(run.system);
    for (let life = 1; life <= 2; life++) {
      const up = run.event('node-up');
      await run.system.kill('n1');
      await up;
      await until(async () => (await settled(victim.ask.get())) === 0);
      victim.tell.add(1);
    }
    const reasons = run.events.flatMap((event) => (event.type === 'node-down' ? [event.reason] : []));
    expect(reasons).toEqual(Array(2).fill('it was killed by order of the program'));
    // A kill is deliberate, so it is logged as a warning. Other log lines, such as for slow handlers, are ignored here.
    const logged = run.log.filter(({ text = '' }) => /^node (exited|was killed)/.test(text));
    expect(logged.map(({ level, text, fields }) => [level, text, fields['orderedBy']])).toEqual(
      Array(2).fill(['warn', 'node was killed', 'the program']),
    );
  });

  it('exits, and the restarted hook of each actor receives the reason', async () => {
    await using run = await running({ nodes: 1 });
    const { system } = run;
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    await system.spawn(Leaf, { id: 'a', journal }, { node: 'n1', restart: 'permanent' });
    await system.kill('n1');
    await until(async () => (await journal.ask.lines()).length === 3);
    expect(await journal.ask.lines()).toEqual([
      'a starts',
      'a starts',
      expect.stringMatching(/^a is back after: .*it was killed by order of the program/),
    ]);
  });

  it('exits unexpectedly, which is logged as an error', async () => {
    await using run = await running({ nodes: 1 });
    const victim = await spawn(run.system);
    const down = run.event('node-down');
    victim.tell.exit(3);
    await down;
    expect(run.log.find(({ text }) => text === 'node exited')).toMatchObject({ level: 'error' });
  });
});

it('asks from a dead node are not handled when the mailbox finally has capacity', async () => {
  await using run = await running({ nodes: 2 });
  const { system } = run;
  const held = await system.spawn(Victim, undefined, { node: 'n2', mailbox: { capacity: 1 } });
  const other = await system.spawn(Victim, undefined, { node: 'n2' });
  const teller = await system.spawn(Teller, undefined, { node: 'n1' });
  held.tell.heldUp();
  // The flood uses another ring, so it could otherwise arrive first.
  await until(() => {
    const { begun = 0, ended = 0 } = system.counters().get('n2') ?? {};
    return begun > ended;
  });
  // More than the overflow allowance. The node pauses its senders.
  teller.tell.askFlood({ to: held, messages: 8_000 });
  await teller.ask.sent();
  const up = run.event('node-up');
  await system.kill('n1');
  await up;
  // This message comes after everything that the previous incarnation sent.
  teller.tell.flood({ to: held, messages: 1 });
  other.tell.open();
  await until(async () => (await held.ask.get()) > 0);
  expect(await held.ask.get()).toBe(1);
});

describe('nodes that exit together or repeatedly', () => {
  it('reconnect to each other in whatever order they restart', async () => {
    await using run = await running({ nodes: 3 });
    const { system } = run;
    const victims = await Promise.all(
      ['n1', 'n2', 'n3'].map((node) => system.spawn(Victim, undefined, { node, restart: 'permanent' })),
    );
    const tellers = await Promise.all(
      ['n1', 'n2', 'n3'].map((node) => system.spawn(Teller, undefined, { node, restart: 'permanent' })),
    );
    await Promise.all([system.kill('n1'), system.kill('n2'), system.kill('n3')]);
    await until(async () => {
      const asks = [...victims.map((victim) => victim.ask.get()), ...tellers.map((teller) => teller.ask.sent())];
      return (await Promise.all(asks.map(settled))).every((answer) => answer === 0);
    });
    for (const teller of tellers) for (const to of victims) teller.tell.flood({ to, messages: 7 });
    for (const victim of victims) await until(async () => (await victim.ask.get()) === 21);
  });

  it('return their actors to a router, unless they stay down', async () => {
    await using run = await running({ nodes: [{ name: 'n1', restarts: 1 }] });
    const victim = await run.system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    const router = run.system.router([victim], 'round-robin');
    await run.system.kill('n1');
    await router.ready();
    expect(await router.ask.get()).toBe(0);
    await run.system.kill('n1');
    expect(await settled(router.ready())).toBe('TROUPE_NO_ROUTEE');
  });

  it('stay down beyond their restart intensity: refs and spawns fail, and other nodes keep running', async () => {
    await using run = await running({ nodes: [{ name: 'n1', restarts: 1 }, { name: 'n2' }] });
    const { system } = run;
    const victim = await system.spawn(Victim, undefined, { node: 'n1', name: 'victim', restart: 'permanent' });
    const other = await system.spawn(Victim, undefined, { node: 'n2', restart: 'permanent' });
    await system.kill('n1');
    await until(async () => (await settled(victim.ask.get())) === 0);
    await system.kill('n1');
    const down = await victim.ask.get().catch((error) => error);
    expect(down).toMatchObject({ code: 'TROUPE_NODE_DOWN', data: { node: 'n1', isGone: true } });
    expect(down.message).toMatch(/stays down/);
    victim.tell.add(1);
    expect(system.deadLetters.list().at(-1)).toMatchObject({ reason: 'node-down', kind: 'add', payload: 1 });
    expect(await settled(system.spawn(Victim, undefined, { node: 'n1' }))).toBe('TROUPE_NODE_DOWN');
    expect(await settled(victim.room())).toBe('TROUPE_NODE_DOWN');
    expect(await settled(victim.stream.ticks(1).next())).toBe('TROUPE_NODE_DOWN');
    // The name is free again, and new actors are placed on other nodes.
    const heir = await system.spawn(Victim, undefined, { name: 'victim' });
    expect(heir.node).toBe('n2');
    expect(await other.ask.get()).toBe(0);
    expect(await settled(system.kill('n1'))).toBe('TROUPE_NODE_DOWN');
    const downs = run.events.flatMap((event) => (event.type === 'node-down' ? [event.restarts] : []));
    expect(downs).toEqual([true, false]);
  });

  it('back off after each failed start, but restart immediately after having been up', async () => {
    const backoff = { min: 60, factor: 3, jitter: 0 };
    await using run = await running({ nodes: [{ name: 'n1', restarts: 100, backoff }] });
    const { system } = run;
    const victim = await system.spawn(Victim, undefined, { node: 'n1', restart: 'permanent' });
    const ends: { readonly at: number; readonly delay: number }[] = [];
    system.onEvent((event) => {
      if (event.type === 'node-down') ends.push({ at: performance.now(), delay: event.delay });
    });
    // Kill each new thread before it can come up.
    const killAnew = (): void => void system.kill('n1');
    process.on('worker', killAnew);
    await system.kill('n1');
    await until(() => ends.length >= 4);
    process.off('worker', killAnew);
    expect(ends.slice(0, 4).map(({ delay }) => delay)).toEqual([0, 60, 180, 540]);
    for (const [at, end] of ends.slice(0, 3).entries())
      expect((ends[at + 1]?.at ?? 0) - end.at).toBeGreaterThanOrEqual(end.delay - 1);
    await system.whenUp('n1');
    await until(async () => (await settled(victim.ask.get())) === 0);
    const isDown = run.event('node-down');
    await system.kill('n1');
    expect((await isDown).delay).toBe(0);
  });

  it('cannot be killed under an unknown name', async () => {
    await using run = await running({ nodes: 1 });
    expect(await settled(run.system.kill('n9'))).toBe('TROUPE_NODE_UNKNOWN');
  });
});

it('a node exit stops a remote child that has more children than a function call can take arguments', async () => {
  await using run = await running({ nodes: 1 });
  const { system } = run;
  const top = await system.spawn(Crowd, undefined, { node: 'n1' });
  const wide = (await top.ask.branch('main')) as RefOf<typeof Crowd>;
  await wide.ask.grow(150_000, { timeout: 60_000 });
  await system.kill('n1');
  expect(system.counters().get('main')?.stopped).toBe(150_001);
});
