import type { Core, Shape } from '@troupe/protocol';
import { expect, test } from 'vitest';
import { RecordingChooser } from '../choices/recording-chooser.ts';
import type { Violation } from '../outcome.ts';
import { defineSimulation } from '../simulation.ts';
import { coreRunnable } from './runnable.ts';
import { ShrinkBudget } from './shrink-budget.ts';
import { inSmallerWorld } from './smaller-world.ts';
import { chooserOf } from './strategy.ts';

type Idle = Shape<{ State: object }>;
const idle: Core<Idle> = { name: 'idle', init: () => ({}), step: () => {} };

/** Shrinks a simulation that fails with at least `failsFrom` nodes. @returns the node count found and the runs used. */
async function fewest(failsFrom: number, triesMax: number) {
  let nodes = 0;
  const runnable = coreRunnable(
    defineSimulation<Idle>({
      name: 'idle',
      core: idle,
      nodes: [1, 6],
      options: () => ({}),
      always: { few: (view) => (nodes = view.nodes.length) < failsFrom },
    }),
  );
  for (let seed = 0; ; seed++) {
    const recorder = new RecordingChooser(chooserOf(seed, 'random'));
    const { violation } = await runnable.run(recorder);
    if (nodes < 6) continue;
    const budget = new ShrinkBudget({ triesMax });
    const found = await inSmallerWorld(runnable, recorder.spans, violation as Violation, 'random', budget);
    return { nodes: found === undefined ? undefined : nodes, tries: budget.tries };
  }
}

test('searches for the failure with fewer nodes, starting with the fewest', async () => {
  expect(await fewest(3, 5_000)).toEqual({ nodes: 3, tries: 201 });
});

test('uses only a fraction of the shrink budget', async () => {
  expect(await fewest(6, 5_000)).toEqual({ nodes: undefined, tries: 500 });
  expect(await fewest(6, 100)).toEqual({ nodes: undefined, tries: 25 });
});
