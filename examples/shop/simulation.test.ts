import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import simulation, { bugs } from './simulation.ts';

/** The first seed finds the bug. The others are tried if a change to a service alters the course of that run. */
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

it('finds that the stock is reset by a restart with the planted bug', { timeout: 180_000 }, async () => {
  const planted = bugs[0]?.inject() ?? simulation;
  let violation: unknown;
  for (const seed of SEEDS) violation ??= (await runProcesses(planted, new RandomChooser(seed))).violation;
  expect(violation).toMatchObject({
    property: 'the audit passes',
    message: expect.stringContaining('all other items are in stock'),
  });
});
