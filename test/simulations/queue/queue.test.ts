import { RandomChooser, runProcesses } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { bugs } from './queue.bug.ts';

for (const bug of bugs) bug.prepare();
const { default: simulation } = await import('./queue.ts');

/** The first seed finds the bug. Later ones are tried if a change to the runtime alters the course of that run. */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, property: RegExp]>> = {
  'queue-1': [0, /counts match|stored once/],
  'queue-2': [0, /ordering key/],
  'queue-3': [3, /uses an attempt/],
  'queue-4': [35, /succeeded is delivered again/],
  'queue-5': [1, /maxDepth/],
  'queue-6': [1, /rate limit/],
  'queue-7': [4, /ordering key/],
  'queue-8': [9, /paused queue/],
};
const SEEDS_MAX = 200;

describe('the queue simulation', { timeout: 120_000 }, () => {
  it.each(bugs)('finds $id: $what', async ({ id, inject }) => {
    const [first, property] = FOUND_AT[id] ?? [0, /^$/];
    let seed = first;
    while (!property.test((await runProcesses(inject(simulation), new RandomChooser(seed))).violation?.property ?? ''))
      expect(++seed).toBeLessThan(first + SEEDS_MAX);
    expect((await runProcesses(simulation, new RandomChooser(seed))).violation).toBeUndefined();
  });
});
