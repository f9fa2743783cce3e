import { clientHost } from '@troupe/service-kit';
import { RandomChooser, runProcesses } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { expect, it } from 'vitest';
import { withLogCheck } from './log-watch.ts';

it.each([
  [new TypeError('x is not a function'), 'no programming error is logged'],
  [new Error('the disk is full'), undefined],
])('checks the cause of a logged error: %s', async (cause, property) => {
  const main = async (): Promise<void> =>
    clientHost(await createSystem({ nodes: 'inline' })).log.warn({ err: new Error('retrying', { cause }) }, 'failed');
  const simulation = withLogCheck({
    name: 'logs',
    observed: () => ({}),
    processes: { a: main },
    faults: false,
    run: (world) => world.whenUp('a'),
  });
  expect((await runProcesses(simulation, new RandomChooser(0))).violation?.property).toBe(property);
});
