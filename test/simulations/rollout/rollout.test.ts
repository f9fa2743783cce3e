import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import { bugs } from './rollout.bug.ts';

for (const bug of bugs) bug.prepare();
const { focused } = await import('./rollout.ts');

const SEEDS_MAX = 60;
const COMPARISON = 'the group behaves like a plain object that switches at the same position';

/** The engine that looks for each bug, a part of the violation's message, and the first seed to try. */
const FINDINGS: Record<string, readonly [engine: string, message: string, seed?: number]> = {
  'no-gate': ['raft', 'before its version'],
  'unversioned-snapshot': ['broadcast', 'the plain object has'],
  'replay-with-new-code': ['paxos', 'the plain object has'],
  'repeated-switch': ['broadcast', 'the plain object has', 6],
  'skipped-switch': ['raft', 'the plain object has', 18],
  'early-deletion': ['raft', 'has all versions that it can need'],
  'switching-dry-run': ['broadcast', 'upgrade was not called', 3],
  'unchecked-consent': ['pbft', 'upgrade was not called', 1],
};

it.each(bugs)('finds $id: $what', { timeout: 300_000 }, async ({ id, inject }) => {
  const [engine, message, first = 0] = FINDINGS[id] as (typeof FINDINGS)[string];
  const simulation = focused.find(({ name }) => name === `rollout:${engine}`) as (typeof focused)[number];
  const faulty = inject({ ...simulation, livenessTicks: 20_000 });
  const isFound = async (seed: number) => {
    const { violation } = await runProcesses(faulty, new RandomChooser(seed));
    return violation?.property === COMPARISON && violation.message.includes(message);
  };
  let seed = first;
  while (!(await isFound(seed))) expect(++seed).toBeLessThan(first + SEEDS_MAX);
  expect((await runProcesses(simulation, new RandomChooser(seed))).violation).toBeUndefined();
});
