/** Checks ask deadlines and mailbox overflow rules over many seeds. */

import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, test } from 'vitest';
import { type ActorSimulation, defineActorSimulation } from '../actor-simulation.ts';
import { type HostDefect, losing } from '../nodes/host-defect.ts';
import { Asker, CAPACITY, journal, SLOW, Sleeper, Teller } from './asks.fixture.ts';
import { manySeeds, spawnOn } from './many-seeds.fixture.ts';

const SEEDS = 40;

/** Pauses and slowness are disabled, because a stalled node notices a deadline only when it runs again. */
const asking = (defect?: () => HostDefect): ActorSimulation =>
  defineActorSimulation({
    name: 'asking',
    nodes: 2,
    options: { restarts: 100 },
    faults: { processes: { pauses: false, slow: false } },
    run: async (system, world) => {
      journal.reset();
      const sleeper = await spawnOn(system, 'n1', Sleeper, undefined);
      await spawnOn(system, 'n2', Asker, sleeper);
      await world.sleep(900);
    },
    always: { 'an ask is settled by its deadline, and times out no sooner': () => journal.wrong ?? true },
    sometimes: { answered: () => journal.answered > 0, 'timed out': () => journal.timedOut > 0 },
    ...(defect === undefined ? {} : { defect }),
  });

const TOLD = 20;
const all = Array.from({ length: TOLD }, (_, number) => number);

/** The messages of a burst that are handled under each rule, given that none leaves the mailbox during the burst. */
const HANDLED: Readonly<Record<keyof typeof SLOW, readonly number[]>> = {
  block: all,
  'drop-newest': all.slice(0, CAPACITY),
  'drop-oldest': all.slice(-CAPACITY),
  fail: all.slice(0, CAPACITY),
  // The newest message replaces the last one in the mailbox.
  coalesce: [...all.slice(0, CAPACITY - 1), TOLD - 1],
};

/** One actor sends a burst to a slow actor on the same node. */
const overflowing = (rule: keyof typeof SLOW, handled: readonly number[], defect?: () => HostDefect): ActorSimulation =>
  defineActorSimulation({
    name: `overflow-${rule}`,
    nodes: 2,
    options: {},
    faults: { processes: { crashes: () => 0 } },
    run: async (system, world) => {
      journal.reset();
      const slow = await system.spawn(SLOW[rule], undefined, { node: 'n1' });
      const teller = await system.spawn(Teller, slow, { node: 'n1' });
      teller.tell.tell(TOLD);
      await world.sleep(900);
    },
    finally: {
      'the rule holds': () =>
        String(journal.taken) === String(handled) || `handled ${journal.taken}, expected ${handled}`,
    },
    livenessTicks: 1_000,
    ...(defect === undefined ? {} : { defect }),
  });

describe('asks', () => {
  test('settle by their deadline, even when nodes crash', async () => {
    const { violation, reached } = await manySeeds(asking(), repetitions(SEEDS));
    expect(violation).toBeUndefined();
    for (const name of ['answered', 'timed out', 'crash']) expect(reached.get(name), name).toBeGreaterThan(0);
  });

  test('the check detects timers that fire late', async () => {
    const { violation } = await manySeeds(
      asking(() => ({ lateTimers: 60 })),
      SEEDS,
    );
    expect(violation?.property).toBe('an ask is settled by its deadline, and times out no sooner');
  });
});

describe('full mailboxes', () => {
  test.each(Object.keys(SLOW) as (keyof typeof SLOW)[])('follow the rule %s', async (rule) => {
    expect((await manySeeds(overflowing(rule, HANDLED[rule]), SEEDS)).violation).toBeUndefined();
  });

  test('the check detects a rule other than the declared one', async () => {
    const { violation } = await manySeeds(overflowing('drop-newest', HANDLED['drop-oldest']), 1);
    expect(violation?.property).toBe('the rule holds');
  });

  test('the check detects a lost message', async () => {
    const { violation } = await manySeeds(
      overflowing('block', HANDLED.block, () => losing(1)),
      1,
    );
    expect(violation?.property).toBe('the rule holds');
  });
});
