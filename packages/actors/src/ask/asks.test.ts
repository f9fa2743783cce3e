import { expect, it } from 'vitest';
import { defineActor } from '../definition.ts';
import type { Ref } from '../ref.ts';
import { testSystem } from '../testkit/index.ts';

type Noting = Ref<{ note(name: string): void }>;

/** How long each ask had, by its name. */
const timeLeft = new Map<string, number>();

const Noter = defineActor(import.meta, 'Noter', {
  init: () => ({}),
  on: {
    note(_state, name: string, ctx) {
      timeLeft.set(name, (ctx.deadline ?? 0) - ctx.now());
    },
  },
});

const Asker = defineActor(import.meta, 'Asker', {
  init: (noter: Noting) => ({ noter }),
  on: {
    async ask({ noter }) {
      await noter.ask.note('of the handler');
    },
    /** The listener is called in the actor's name while the question is open. */
    async listen({ noter }, _: void, ctx) {
      ctx.signal.addEventListener('abort', () => {
        noter.ask.note('of the listener').catch(() => {});
      });
      await ctx.sleep(1_000);
    },
  },
});

it("a handler's ask has the time that is left of its question, and leaves no timer once it is answered", async () => {
  await using system = testSystem({ askTimeout: 500 });
  const asker = await system.spawn(Asker, await system.spawn(Noter));
  // The first arms the timers that stay: of its list, and of the probes for deadlocks.
  await asker.ask.ask(undefined, { timeout: 100 });
  const timers = system.kernel.timers.size;
  await asker.ask.ask(undefined, { timeout: 100 });
  expect(timeLeft.get('of the handler')).toBe(100);
  expect(system.kernel.timers.size).toBe(timers);
});

it("what runs in an actor's name and is no handler does not ask on behalf of the handler's question", async () => {
  await using system = testSystem({ askTimeout: 500 });
  const asker = await system.spawn(Asker, await system.spawn(Noter));
  asker.ask.listen(undefined, { timeout: 100 }).catch(() => {});
  await system.advance(10);
  await system.stop(asker);
  await system.advance(1);
  expect(timeLeft.get('of the listener')).toBe(500);
});
