import { mutate } from '@troupe/protocol/testing';
import { coreRunnable, explore, RandomChooser } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { firstViolation } from './first-violation.fixture.ts';
import { injectBug, loadSimulation } from './load.ts';
import token from './snapshot/token.fixture.ts';
import unordered from './snapshot/unordered.fixture.ts';
import { bugs } from './snapshot.bug.ts';
import ordered from './snapshot.ts';

const loaded = await loadSimulation('snapshot');

describe('global snapshots, simulated', () => {
  it('has a defect for each of the known traps', () => {
    expect(bugs.map(({ id }) => id)).toEqual(Array.from({ length: 12 }, (_, index) => `snapshot-${index + 1}`));
  });

  it.each(bugs.map(({ id, what }) => [id, what] as const))('finds %s within 200 seeds: %s', async (id) => {
    expect(await firstViolation(injectBug(loaded, id), 200)).toBeDefined();
  });

  it('finds what is lost between two nodes that are up, also once another has crashed', async () => {
    const { core, observer } = ordered;
    const forgetful: typeof ordered = {
      ...ordered,
      core: mutate(core, {
        out: (out) => ({
          send(to, message, ...after) {
            if (message.kind !== 'part') return out.send(to, message, ...after);
            const channels = message.part.channels.map(({ from }) => ({ from, messages: [] }));
            out.send(to, { ...message, part: { ...message.part, channels } }, ...after);
          },
        }),
      }),
      observer: {
        ...(observer as NonNullable<typeof observer>),
        on(observed, ...rest) {
          observer?.on(observed, ...rest);
          // What is wrong before a crash is not the point here.
          if (observed.crashed.size === 0) observed.wrong = undefined;
        },
      },
    };
    expect(await firstViolation(forgetful as never, 200)).toMatchObject({
      property: 'a snapshot is a state that the system could have been in',
    });
  });

  it.each([
    ['messages overtake one another', unordered],
    ['all that there is is one token', token],
  ])('are states that the system could have been in also where %s', async (_, simulation) => {
    const runnable = coreRunnable(simulation);
    const reached = new Set<string>();
    for (let seed = 0; seed < 1_000; seed++) {
      const outcome = await runnable.run(new RandomChooser(seed));
      expect(outcome.violation).toBeUndefined();
      for (const name of outcome.reached) reached.add(name);
    }
    expect([...reached].sort()).toEqual(Object.keys(simulation.sometimes ?? {}).sort());
  });
});

describe('global snapshots, explored', () => {
  it('are right in every state of two nodes that pay one another and take one each', () => {
    const { verdict, states, neverHeld } = explore(loaded.simulation);
    expect({ verdict, states, neverHeld }).toEqual({ verdict: 'holds', states: 215_708, neverHeld: [] });
  });

  it.each(['snapshot-5', 'snapshot-11'])('finds %s', (id) => {
    expect(explore(injectBug(loaded, id)).verdict).toBe('violated');
  });
});
