import { expect, it, vi } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

interface Asker {
  /** Each asks the next, and the last never answers. */
  ask(chain: readonly Ref<Asker>[]): Promise<void>;
  often(order: { readonly to: Ref<Asker>; readonly count: number }): Promise<void>;
}

const AskerActor = defineActor(import.meta, 'Asker', {
  init: () => ({}),
  on: {
    async ask(_state, [next, ...others]: readonly Ref<Asker>[], ctx) {
      if (next === undefined) await ctx.sleep(Number.MAX_SAFE_INTEGER);
      else await next.ask.ask(others);
    },
    async often(_state, { to, count }: { readonly to: Ref<Asker>; readonly count: number }) {
      await Promise.all(Array.from({ length: count }, () => to.ask.ask([])));
    },
  },
});

const ASKS = 500;
/** Enough virtual time for several deadlock scans. */
const WHILE = 2_000;

it.each([
  { kind: 'a deep chain', steps: 30 * ASKS },
  { kind: 'asks of one actor to another', steps: ASKS },
])('deadlock detection takes a bounded number of steps for $kind', async ({ kind, steps }) => {
  await using system = testSystem({ askTimeout: 10_000 });
  const chased = vi.spyOn(system.kernel.probes as unknown as { chase(): void }, 'chase');
  const first: Ref<Asker> = await system.spawn(AskerActor);
  const others = await Promise.all(Array.from({ length: ASKS }, () => system.spawn(AskerActor)));
  const last = others.at(-1) as Ref<Asker>;
  (kind === 'a deep chain' ? first.ask.ask(others) : first.ask.often({ to: last, count: ASKS })).catch(() => {});
  await system.advance(WHILE);
  expect(chased).toHaveBeenCalled();
  expect(chased.mock.calls.length).toBeLessThan(steps);
});
