import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import simulation, { bugs } from './simulation.ts';

it('finds the double delivery, and passes the same seed repeatably without it', { tags: 'full' }, async () => {
  const planted = bugs[0]?.inject() ?? simulation;
  let seed = 0;
  let violation: unknown;
  while (violation === undefined && seed < 30) ({ violation } = await runProcesses(planted, new RandomChooser(++seed)));
  expect(violation).toMatchObject({ property: 'no event is handled twice' });

  const { hash, events, reached } = await runProcesses(simulation, new RandomChooser(seed));
  expect(reached).toContain('a delivery is repeated');
  expect(await runProcesses(simulation, new RandomChooser(seed))).toMatchObject({ hash, events, violation: undefined });
});
