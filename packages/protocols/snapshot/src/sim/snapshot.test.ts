import { mutate } from '@troupe/protocol/testing';
import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import { bugs } from './snapshot.bug.ts';
import ordered from './snapshot.ts';

const loaded = await loadSimulation('snapshot');

describe('global snapshots, simulated', () => {
  it('has twelve consecutively numbered bugs', () => {
    expect(bugs.map(({ id }) => id)).toEqual(Array.from({ length: 12 }, (_, index) => `snapshot-${index + 1}`));
  });

  it.each(bugs.map(({ id, what }) => [id, what] as const))(
    'finds %s within 200 seeds: %s',
    { tags: 'full' },
    async (id) => {
      expect(await firstViolation(injectBug(loaded, id), 200)).toBeDefined();
    },
  );

  it('detects messages lost between two live nodes after another node has crashed', async () => {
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
          // Ignore violations that occur before the first crash.
          if (observed.crashed.size === 0) observed.wrong = undefined;
        },
      },
    };
    expect(await firstViolation(forgetful as never, 200)).toMatchObject({
      property: 'a snapshot is a state that the system could have been in',
    });
  });
});
