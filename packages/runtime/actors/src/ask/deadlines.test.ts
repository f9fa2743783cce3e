import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

interface Patient {
  wait(ring: readonly Ref<Patient>[]): void;
}

/** Asks the next actor as soon as its own ask is cancelled. */
const PatientActor = defineActor(import.meta, 'Patient', {
  init: () => ({}),
  on: {
    async wait(_state, [next, ...others]: readonly Ref<Patient>[], ctx) {
      ctx.signal.addEventListener('abort', () => {
        if (next !== undefined) next.ask.wait([...others, next]).catch(() => {});
      });
      await ctx.sleep(Number.MAX_SAFE_INTEGER);
    },
  },
});

it('asks with the same timeout share one timer, even if one is made while another expires', async () => {
  await using system = testSystem({ askTimeout: 100 });
  const [first, ...others] = [
    await system.spawn(PatientActor),
    await system.spawn(PatientActor),
    await system.spawn(PatientActor),
  ];
  first?.ask.wait([...others, first]).catch(() => {});
  await system.advance(150);
  const { timers } = system.kernel;
  const before = timers.size;
  await system.advance(1_000);
  expect(timers.size).toBe(before);
});

const Sleeper = defineActor(import.meta, 'Sleeper', {
  init: () => ({}),
  on: {
    async wait(_state, delay: number, ctx) {
      await ctx.sleep(delay);
    },
  },
});

it.each(Array.from({ length: 16 }, (_, set) => set))(
  'of four asks with the same timeout, the unanswered ones expire on time, whichever are answered and in either order (set %i)',
  async (set) => {
    for (const answerAt of [(index: number) => 10 + 10 * index, (index: number) => 50 - 10 * index]) {
      await using system = testSystem({ askTimeout: 100 });
      const isAnswered = (index: number): boolean => (set & (1 << index)) !== 0;
      const began = system.kernel.timers.now();
      const dueAt: (number | undefined)[] = [];
      const ask = async (index: number): Promise<void> => {
        const sleeper = await system.spawn(Sleeper);
        dueAt[index] = undefined;
        sleeper.ask.wait(isAnswered(index) ? answerAt(index) : 1_000).catch(() => {
          dueAt[index] = system.kernel.timers.now() - began;
        });
      };
      for (const index of [0, 1, 2, 3]) {
        await ask(index);
        await system.advance(1);
      }
      await system.advance(56);
      await ask(4);
      await system.advance(200);
      expect(dueAt).toEqual([...[0, 1, 2, 3].map((index) => (isAnswered(index) ? undefined : 100 + index)), 160]);
    }
  },
);
