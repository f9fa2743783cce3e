import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import raftStore from './raft-store.fixture.ts';

it('a Raft store on the disks of three processes stays linearizable and recovers, and no run affects the next', {
  timeout: 60_000,
}, async () => {
  const outcomes = [];
  for (const seed of [0, 1, 2, 3, 0]) outcomes.push(await runProcesses(raftStore, new RandomChooser(seed)));
  expect(outcomes.map(({ violation }) => violation)).toEqual(Array(5).fill(undefined));
  const reasons = outcomes.flatMap(({ exits }) => exits.map(({ reason }) => reason));
  expect(reasons).toEqual(expect.arrayContaining(['killed', 'power-loss']));
  expect(outcomes.at(-1)).toEqual(outcomes[0]);
});
