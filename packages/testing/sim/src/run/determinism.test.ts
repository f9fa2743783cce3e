import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import type { Simulation } from '../simulation.ts';
import { type Mutex, mutexSimulation } from '../testing/mutual-exclusion.fixture.ts';
import { probeSimulation } from '../testing/probe.fixture.ts';
import { firstDifference } from './determinism.ts';
import { coreRunnable } from './runnable.ts';
import { runSeeds } from './seeds.ts';
import { chooserOf, STRATEGIES } from './strategy.ts';

const withStep = (change: (kind: string) => number): Simulation<Mutex, { entries: number }> => {
  const right = mutexSimulation();
  const { core } = right;
  return {
    ...right,
    core: {
      ...core,
      step: (state, event, out) => {
        core.step(state, event, out);
        state.clock += change(event.kind);
      },
    },
  };
};

describe('the same seed', () => {
  it.each([
    ['mutual exclusion', coreRunnable(mutexSimulation())],
    ['the probe', coreRunnable(probeSimulation)],
  ])('produces identical runs (%s)', async (_, runnable) => {
    for (let seed = 0; seed < repetitions(12); seed++) {
      expect(await runnable.run(chooserOf(seed, 'mixed'))).toEqual(await runnable.run(chooserOf(seed, 'mixed')));
      if (seed < 4) expect(await firstDifference(runnable, () => chooserOf(seed, 'mixed'))).toBeUndefined();
    }
  });

  it.each(STRATEGIES)('produces the same run regardless of earlier runs (%s)', async (strategy) => {
    const hashes = async (seeds: readonly number[]): Promise<Map<number, string>> => {
      const runnable = coreRunnable(mutexSimulation());
      const found = new Map<number, string>();
      for (const seed of seeds) found.set(seed, (await runnable.run(chooserOf(seed, strategy))).hash);
      return new Map([...found].sort(([a], [b]) => a - b));
    };
    const [there, back] = [await hashes([0, 1, 2, 3, 4, 5]), await hashes([5, 4, 3, 2, 1, 0])];
    expect(back).toEqual(there);
    expect(new Set(there.values()).size).toBe(6);
  });

  it('is reported as nondeterministic if a core uses Math.random, with the first differing event', async () => {
    const runnable = coreRunnable(withStep((kind) => (kind === 'request' ? Math.random() : 0)));
    const { found } = await runSeeds(runnable, 0, 1, 'random');
    expect(found?.violation).toMatchObject({ kind: 'error', property: 'TROUPE_SIM_NONDETERMINISTIC' });
    expect(found?.violation.message).toMatch(/runs: first result of 'request enter'.*Math\.random/);
  });

  it('reports a property that mutates node state as a definition error, not a violation', async () => {
    const simulation: Simulation<Mutex, { entries: number }> = {
      ...mutexSimulation(),
      always: { 'asked less than 10 times': ({ nodes: [first] }) => first !== undefined && first.state.clock++ < 10 },
    };
    for (const seed of [0, 7]) {
      const { found } = await runSeeds(coreRunnable(simulation), seed, seed + 1, 'random');
      expect(found?.violation).toMatchObject({
        property: 'TROUPE_SIM_DEFINITION',
        message: expect.stringContaining("mutated by property 'asked less than 10 times'") as unknown,
      });
    }
  });

  it('reports a property that mutates the observed value as a definition error', async () => {
    const simulation: Simulation<Mutex, { entries: number }> = {
      ...mutexSimulation(),
      always: { 'nobody came in since': ({ observed }) => observed.entries++ >= 0 },
    };
    const { found } = await runSeeds(coreRunnable(simulation), 0, 1, 'random');
    expect(found?.violation).toMatchObject({ property: 'TROUPE_SIM_DEFINITION' });
  });

  it.each([
    ['before it arrived', 'request'],
    ['in the step that received it', 'message'],
  ])('reports a core that mutates a shared message %s', async (when, changesOn) => {
    const right = mutexSimulation();
    const step: typeof right.core.step = ({ nodes, deferred }, event, out) => {
      // The message shares an array with the state instead of copying it.
      const message = { kind: 'request', at: 1, deferred } as const;
      if (event.kind === 'request') for (const node of nodes) out.send(node, message);
      if (event.kind !== changesOn) return;
      const changed = event.kind === 'message' ? (event.message as typeof message).deferred : deferred;
      changed.push(...nodes);
    };
    const { found } = await runSeeds(coreRunnable({ ...right, core: { ...right.core, step } }), 0, 1, 'random');
    expect(found?.violation).toMatchObject({
      property: 'TROUPE_SIM_MUTATED',
      message: expect.stringMatching(`Message n.→n. request was mutated ${when}`) as unknown,
    });
  });

  it('is reported as nondeterministic if a core keeps data outside its state', async () => {
    let kept = 0;
    const runnable = coreRunnable(withStep((kind) => (kind === 'timeout' && ++kept % 37 === 0 ? 7 : 0)));
    const { found } = await runSeeds(runnable, 0, 2_000, 'random');
    expect(found?.violation.property).toBe('TROUPE_SIM_NONDETERMINISTIC');
  });
});
