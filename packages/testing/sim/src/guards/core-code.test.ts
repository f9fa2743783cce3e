import { Worker } from 'node:worker_threads';
import { describe, expect, it } from 'vitest';
import { defaultChooser } from '../choices/chooser.ts';
import { explore } from '../explore/explore.ts';
import type { RunOutcome } from '../outcome.ts';
import { coreRunnable } from '../run/runnable.ts';
import { SANDBOX_DEFAULTS } from '../run/sandbox-options.ts';
import { simulate } from '../run/simulate.ts';
import type { Simulation } from '../simulation.ts';
import { type Mutex, mutexSimulation } from '../testing/mutual-exclusion.fixture.ts';
import { guardCores } from './core-code.ts';

const right = mutexSimulation();

/** Returns the simulation with a core that calls `act` in every step. */
const doing = (act: () => unknown): Simulation<Mutex, { entries: number }> => ({
  ...right,
  core: {
    ...right.core,
    step: (state, event, out) => {
      act();
      right.core.step(state, event, out);
    },
  },
});

describe('the guards for cores', () => {
  it('reject real randomness in seeded runs on worker threads', async () => {
    const { found, shrunk } = await simulate({
      ...SANDBOX_DEFAULTS,
      loader: new URL('../testing/loader.fixture.ts', import.meta.url).href,
      argument: 'draws',
      strategy: 'mixed',
      from: 0,
      seeds: 20,
      workers: 1,
    });
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_RANDOM' });
    expect(shrunk?.violation.message).toContain(
      'Cannot call Math.random in a simulated run. Use out.choose() in a core',
    );
  });

  it.each<[string, () => unknown]>([
    ['Math.random', () => Math.random()],
    ['Date.now', () => Date.now()],
    ['performance.now', () => performance.now()],
    ['setTimeout', () => setTimeout(() => {}, 1)],
    ['crypto.randomUUID', () => crypto.randomUUID()],
    ['worker_threads.Worker', () => new Worker('', { eval: true })],
  ])('reject %s in the explorer', (name, act) => {
    const { verdict, violation } = explore(doing(act));
    expect(verdict).toBe('violated');
    expect(violation?.why).toContain(`Cannot call ${name} in a simulated run.`);
  });

  const later: [string, () => unknown][] = [
    ['a promise', () => Promise.resolve().then(() => {})],
    ['an async function', () => void (async () => {})()],
    ['a microtask', () => queueMicrotask(() => {})],
    ['a tick', () => process.nextTick(() => {})],
  ];
  it.each(later)('reject work deferred past the step with %s', (_, act) => {
    const { verdict, violation } = explore(doing(act));
    expect(verdict).toBe('violated');
    expect(violation?.why).toContain('Simulated code deferred work past its event');
    const lower = guardCores();
    try {
      const outcome = coreRunnable(doing(act)).run(defaultChooser) as RunOutcome;
      expect(outcome.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_ESCAPE' });
      // The first stack frame in user code is the line to fix.
      expect(outcome.violation?.message).toMatch(/^.*\n( +at .*<anonymous>\)\n)? +at .*core-code\.test\.ts/);
    } finally {
      lower();
    }
  });

  it('fail the run even if the core catches the error', () => {
    const act = () => {
      try {
        Math.random();
      } catch {}
    };
    expect(explore(doing(act)).violation?.why).toContain('Cannot call Math.random');
    const lower = guardCores();
    try {
      const { violation } = coreRunnable(doing(act)).run(defaultChooser) as RunOutcome;
      expect(violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_RANDOM' });
    } finally {
      lower();
    }
  });

  it('allow logging, although Node.js streams use process.nextTick', () => {
    expect(explore(doing(() => process.stderr.write(''))).verdict).toBe('holds');
  });

  it('are removed after an exploration', () => {
    const before = [Date, Math.random, setTimeout, performance.now];
    expect(explore(right).verdict).toBe('holds');
    expect([Date, Math.random, setTimeout, performance.now]).toEqual(before);
    expect(Math.random()).toBeLessThan(1);
  });
});
