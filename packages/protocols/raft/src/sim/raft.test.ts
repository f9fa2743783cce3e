import { coreRunnable, RandomChooser } from '@troupe/sim';
import { firstViolation, withoutOutages } from '@troupe/sim/testing';
import type { AnySimulation } from '@troupe/simulations';
import { injectBug, type LoadedSimulation, loadSimulation, mustBeReplayable } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import { mostlyIdle } from './mostly-idle.fixture.ts';
import type { RaftObserved } from './observer.ts';
import { bugs } from './raft.bug.ts';

const loaded: LoadedSimulation = await loadSimulation('raft');

/** For each bug, the first seed that finds it without outages, and the property that it breaks. */
const FOUND_BY: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'raft-1': [1, 'commits are of the term of their leader'],
  'raft-2': [2, 'what counts is on disk'],
  'raft-3': [2, 'configurations follow one another'],
  'raft-4': [910, 'all that was asked for is done, and all members agree'],
  'raft-5': [117, 'all that was asked for is done, and all members agree'],
  'raft-6': [0, 'what counts is on disk'],
  'raft-7': [0, 'what counts is on disk'],
  'raft-7-synced-again': [0, 'what counts is on disk'],
  'raft-8': [69, 'the history of clients is linearizable'],
  'raft-9': [9, 'a lease keeps others from office'],
  'raft-9-drift': [90, 'a lease keeps others from office'],
  'raft-10': [0, 'what counts is on disk'],
  'raft-10-rollback': [54, 'configurations follow one another'],
  'raft-11': [4, 'what counts is on disk'],
  'raft-11-duplicate': [19, 'what counts is on disk'],
  'raft-12': [16, 'what counts is on disk'],
  'raft-13': [223, 'nothing goes back'],
  'raft-13-sessions': [6, 'the history of clients is linearizable'],
  'raft-14': [85, 'a lagging member catches up while writes continue'],
  'raft-15': [28, 'all that was asked for is done, and all members agree'],
  'raft-16': [18, 'all that was asked for is done, and all members agree'],
  'raft-1-outside': [1718, 'state machine safety'],
  'raft-6-outside': [266, 'election safety'],
};

describe('Raft, simulated', () => {
  it('has a recorded seed for every bug', () => {
    expect(bugs.map(({ id }) => id)).toEqual(Object.keys(FOUND_BY));
  });

  it.each(bugs)('finds $id: $what', { timeout: 60_000, tags: 'full' }, async ({ id }) => {
    const [seed = 0, property] = FOUND_BY[id] ?? [];
    const { violation } = await coreRunnable(withoutOutages(injectBug(loaded, id))).run(new RandomChooser(seed));
    expect(violation?.property).toBe(property);
  });

  it('lets every member catch up although the group is mostly quiescent', { timeout: 60_000 }, async () => {
    const simulation = mostlyIdle(loaded.simulation as never) as unknown as AnySimulation;
    expect(await firstViolation(simulation, 20)).toBeUndefined();
  });

  it('keeps the findings of its audit out of the observed state, which properties must not change', {
    timeout: 60_000,
  }, async () => {
    const byAudit = 'a leader that reaches no quorum steps down';
    const apart = ({ observed }: { readonly observed: RaftObserved }) => !observed.reached.has(byAudit);
    const simulation = { ...loaded.simulation, finally: { apart } } as unknown as AnySimulation;
    const runs = [];
    for (let seed = 0; seed < 5; seed++) runs.push(await coreRunnable(simulation).run(new RandomChooser(seed)));
    expect(runs.flatMap(({ violation }) => violation ?? [])).toEqual([]);
    expect(runs.flatMap(({ reached }) => reached)).toContain(byAudit);
  });

  it('rejects a schedule recorded with the former client, and accepts one of its own', async () => {
    const labels: string[] = [];
    const chooser = new RandomChooser(0);
    const choose = chooser.choose.bind(chooser);
    chooser.choose = (label, n) => {
      labels.push(label);
      return choose(label, n);
    };
    await coreRunnable(injectBug(loaded, 'raft-6')).run(chooser);
    const scheduleOf = (drawn: readonly string[]) => ({
      simulation: 'raft',
      spans: [{ label: 'setup', origin: undefined, choices: drawn.map((label) => ({ label, n: 2, value: 0 })) }],
    });
    expect(() => mustBeReplayable(scheduleOf(labels))).not.toThrow();
    expect(() =>
      mustBeReplayable(scheduleOf(['lease reads', 'witness', 'clients', 'member', 'client begins'])),
    ).toThrow(expect.objectContaining({ code: 'TROUPE_SIM_SCHEDULE' }));
  });
});
