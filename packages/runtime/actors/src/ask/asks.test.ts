import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

type Noting = Ref<{ note(name: string): void }>;

/** The time remaining for each ask, by its name. */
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
    /** The abort listener runs on behalf of the actor while the ask is pending. */
    async listen({ noter }, _: void, ctx) {
      ctx.signal.addEventListener('abort', () => {
        noter.ask.note('of the listener').catch(() => {});
      });
      await ctx.sleep(1_000);
    },
  },
});

it('a nested ask inherits the remaining time of its parent, and leaves no timer once it is answered', async () => {
  await using system = testSystem({ askTimeout: 500 });
  const asker = await system.spawn(Asker, await system.spawn(Noter));
  // The first ask starts the long-lived timers of its deadline list and of deadlock detection.
  await asker.ask.ask(undefined, { timeout: 100 });
  const timers = system.kernel.timers.size;
  await asker.ask.ask(undefined, { timeout: 100 });
  expect(timeLeft.get('of the handler')).toBe(100);
  expect(system.kernel.timers.size).toBe(timers);
});

it("an ask from an abort listener does not inherit the deadline of the handler's ask", async () => {
  await using system = testSystem({ askTimeout: 500 });
  const asker = await system.spawn(Asker, await system.spawn(Noter));
  asker.ask.listen(undefined, { timeout: 100 }).catch(() => {});
  await system.advance(10);
  await system.stop(asker, { discard: true });
  await system.advance(1);
  expect(timeLeft.get('of the listener')).toBe(500);
});

const Waiter = defineActor(import.meta, 'Waiter', {
  init: () => ({}),
  on: {
    never: () => new Promise<void>(() => {}),
    /** Replies immediately, so that only their own timers can end the asks. */
    leave(_state, { target, count }: { target: Ref<{ never(): Promise<void> }>; count: number }, ctx) {
      const start = ctx.now();
      for (let n = 0; n < count; n++) target.ask.never().catch(({ code }) => failures.push([code, ctx.now() - start]));
    },
  },
});
const failures: unknown[] = [];

it.each([1, 300])('%i nested asks time out at a distant inherited deadline', async (count) => {
  await using system = testSystem({ askTimeout: 60_000 });
  const [waiter, target] = [await system.spawn(Waiter), await system.spawn(Waiter, undefined, { shutdown: 'kill' })];
  await waiter.ask.leave({ target, count }, { timeout: 2_000 });
  await system.advance(3_000);
  expect(failures.splice(0)).toEqual(new Array(count).fill(['TROUPE_ASK_TIMEOUT', 2_000]));
});
