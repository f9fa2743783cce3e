import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import simulation, { bugs } from './simulation.ts';

/** In this run, the shop restarts after items have left the stock. */
const SEED = 4;

it('finds that the stock is reset by a restart with the planted bug', { timeout: 120_000 }, async () => {
  const planted = await runProcesses(bugs[0]?.inject() ?? simulation, new RandomChooser(SEED));
  expect(planted.violation).toMatchObject({
    property: 'the audit passes',
    message: expect.stringContaining('all other items are in stock'),
  });
});
