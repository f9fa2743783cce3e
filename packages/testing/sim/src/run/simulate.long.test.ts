import { setImmediate } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { describe, expect, it, onTestFinished } from 'vitest';
import { SANDBOX_DEFAULTS } from './sandbox-options.ts';
import { replayInSandbox, type SimulateOptions, simulate } from './simulate.ts';

const options = (argument: string, more: Partial<SimulateOptions> = {}): SimulateOptions => ({
  ...SANDBOX_DEFAULTS,
  loader: new URL('../testing/loader.fixture.ts', import.meta.url).href,
  argument,
  strategy: 'mixed',
  from: 0,
  seeds: 100,
  ...more,
});

describe('seeds in worker threads', () => {
  it('totals the results of all seeds', async () => {
    const report = await simulate(options('right'));
    expect(report).toMatchObject({ name: 'mutual-exclusion', found: undefined, shrunk: undefined });
    expect(report.tally.seeds).toBe(100);
    expect(report.tally.events).toBeGreaterThan(1_000);
    expect(report.tally.sometimes['somebody had to wait']).toBeGreaterThan(0);
    expect(report.tally.faults['slow']).toBeGreaterThan(0);
  });

  it('reports the lowest failing seed, regardless of the number of threads', { tags: 'full' }, async () => {
    const one = await simulate(options('wrong', { workers: 1 }));
    const two = await simulate(options('wrong', { workers: 2 }));
    expect(one.found).toBeDefined();
    expect(two.found).toEqual(one.found);
    expect(two.shrunk).toEqual(one.shrunk);
    expect(one.shrunk?.violation.property).toBe('at most one is in');
  });

  it('distributes even a few seeds over the threads', async () => {
    const done: number[] = [];
    await simulate(options('right', { seeds: 7, workers: 2, onProgress: ({ seeds }) => done.push(seeds) }));
    expect(done).toHaveLength(2);
    expect(done.at(-1)).toBe(7);
  });

  it('counts the first seed as soon as it finishes, if the run can be aborted', async () => {
    const controller = new AbortController();
    const abortable = { seeds: 100, workers: 1, signal: controller.signal, onProgress: () => controller.abort() };
    expect(await simulate(options('right', abortable))).toMatchObject({ isCut: true, tally: { seeds: 1 } });
  });

  it('terminates a handler that hangs, and names the event', async () => {
    const { found, shrunk } = await simulate(options('endless', { stallMilliseconds: 500, workers: 1 }));
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_ENDLESS' });
    expect(found?.violation.message).toMatch(/within 500 ms: n\d→n\d grant/);
    expect(shrunk).toBeUndefined();
  });

  it('does not take a long linearizability check for a handler that hangs', async () => {
    const report = await simulate(options('checks slowly', { stallMilliseconds: 750, seeds: 1 }));
    expect(report).toMatchObject({ found: undefined, tally: { seeds: 1 } });
  });

  it('terminates a handler that allocates without bound, and names the event', async () => {
    const { found } = await simulate(options('greedy', { heapMegabytes: 64, workers: 1 }));
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_MEMORY' });
    expect(found?.violation.message).toMatch(/more than 64 MB.* n\d→n\d grant/);
  });

  it('terminates a handler that allocates in a loop of built-in calls, which V8 would not interrupt', async () => {
    const { found } = await simulate(options('greedy in a tight loop', { heapMegabytes: 256, workers: 1 }));
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_MEMORY' });
  });

  it('terminates the worker, not the process, if the parent is too busy to monitor it', { tags: 'full' }, async () => {
    const busy = setInterval(() => {
      for (const begun = performance.now(); performance.now() - begun < 1_000;);
    }, 5);
    try {
      const { found } = await simulate(options('greedy in a tight loop', { heapMegabytes: 64, workers: 1 }));
      expect(found?.violation.property).toBe('TROUPE_SIM_MEMORY');
    } finally {
      clearInterval(busy);
    }
  });

  it('counts memory outside the heap too', async () => {
    const { found } = await simulate(options('greedy for buffers', { heapMegabytes: 64, workers: 1 }));
    expect(found?.violation.property).toBe('TROUPE_SIM_MEMORY');
  });

  it('reports code that exits its thread, with the seed and the event', async () => {
    const { found, shrunk } = await simulate(options('exits', { workers: 1 }));
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_ENDED' });
    expect(found?.violation.message).toMatch(/n\d→n\d grant: exit code 3/);
    expect(shrunk).toBeUndefined();
  });

  it('leaves no worker behind if it is aborted while it diagnoses a failure', async () => {
    const [stop, workers] = [new AbortController(), [] as Worker[]];
    const onWorker = (worker: Worker): void =>
      void (workers.push(worker) === 2 && worker.stdout.on('data', () => stop.abort()));
    process.on('worker', onWorker);
    onTestFinished(() => void process.off('worker', onWorker));
    await simulate(options('exits, then hangs when diagnosed', { workers: 1, signal: stop.signal }));
    await setImmediate();
    expect(workers.map(({ threadId }) => threadId)).toEqual([-1, -1]);
  });

  it('reports an unhandled rejection, with the seed that caused it', async () => {
    const { found } = await simulate(options('rejects', { workers: 1 }));
    expect(found?.violation.property).toBe('TROUPE_SIM_ENDED');
    expect(found?.violation.message).toContain('RangeError: nobody cares');
    expect(found?.seed).toBe((await simulate(options('exits', { workers: 1 }))).found?.seed);
  });

  it('reports nondeterminism', async () => {
    const { found, shrunk } = await simulate(options('remembers', { workers: 1, seeds: 1 }));
    expect(found?.violation.property).toBe('TROUPE_SIM_NONDETERMINISTIC');
    expect(shrunk).toBeUndefined();
  });

  it.each([
    ['malformed', 'nodes to be an integer', {}],
    ['promises', "Property 'soon' returned a promise", {}],
    ['loops at load', 'still loading after 1500 ms', { loadMilliseconds: 1_500 }],
    ['exits at load', 'exited its thread while loading: exit code 4', {}],
  ])('rejects an invalid definition: %s', async (name, text, more) => {
    const refused = simulate(options(name, { workers: 1, seeds: 20, ...more }));
    await expect(refused).rejects.toMatchObject({
      code: 'TROUPE_SIM_DEFINITION',
      message: expect.stringContaining(text) as unknown,
    });
  });

  it.each([{ seeds: 0 }, { from: -1 }, { seeds: 2 ** 33 }, { workers: 0 }, { workers: 100_000 }])(
    'rejects %o',
    async (more) => {
      await expect(simulate(options('right', more))).rejects.toMatchObject({ code: 'TROUPE_CORE_OPTIONS' });
    },
  );

  it('replays a shrunk schedule, and rejects one from another simulation', async () => {
    const { shrunk } = await simulate(options('wrong', { workers: 1 }));
    const schedule = { simulation: 'mutual-exclusion', spans: shrunk?.spans ?? [] };
    const { outcome, trace } = await replayInSandbox(options('wrong'), schedule);
    expect(outcome.violation).toEqual(shrunk?.violation);
    expect(trace).toEqual(shrunk?.trace);
    await expect(replayInSandbox(options('wrong'), { ...schedule, simulation: 'other' })).rejects.toMatchObject({
      code: 'TROUPE_SIM_SCHEDULE',
    });
  });

  it('rejects an invalid definition on replay too', async () => {
    const replayed = replayInSandbox(options('promises'), { simulation: 'mutual-exclusion', spans: [] });
    await expect(replayed).rejects.toMatchObject({ code: 'TROUPE_SIM_DEFINITION' });
  });

  it('rejects a simulation that cannot be loaded', async () => {
    await expect(simulate(options('nonsense'))).rejects.toMatchObject({
      code: 'TROUPE_SIM_DEFINITION',
      message: expect.stringContaining('no such simulation: nonsense') as unknown,
    });
  });
});
