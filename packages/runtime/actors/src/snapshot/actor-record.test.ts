import { expect, test } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { testSystem } from '../testkit/index.ts';

interface Other {
  readonly ask: { sleep(delay: number): Promise<void> };
}

const LONG = 10_000;

const Resuming = defineActor(import.meta, 'record-resuming', {
  init: () => ({}),
  resume() {},
  on: {
    nothing() {},
    async sleep(_state, delay: number, ctx) {
      await ctx.sleep(delay);
    },
    /** Not async functions. */
    sleepPlainly: (_state, delay: number, ctx) => ctx.sleep(delay),
    askPlainly: (_state, other: Other) => other.ask.sleep(LONG),
    async awaitBoth(_state, other: Other, ctx) {
      await ctx.sleep(1);
      await Promise.all([ctx.sleep(LONG), other.ask.sleep(LONG)]);
    },
    leaveSleep(_state, _: undefined, ctx) {
      ctx.sleep(LONG).catch(() => {});
    },
    async leaveAsk(_state, other: Other) {
      other.ask.sleep(LONG).catch(() => {});
    },
    async leaveLoop(_state, _: undefined, ctx) {
      const loop = async (): Promise<void> => {
        for (let time = 0; time < LONG; time++) await ctx.sleep(1);
      };
      loop().catch(() => {});
    },
  },
});

test.each([
  ['nothing', 'sleep', 'it awaits'],
  ['nothing', 'awaitBoth', 'it awaits'],
  ['sleep', 'sleepPlainly', 'it awaits'],
  ['sleep', 'askPlainly', 'it awaits'],
  ['leaveSleep', 'sleep', 'it did not await'],
  ['leaveAsk', 'sleep', 'it did not await'],
  ['leaveLoop', 'sleep', 'it did not await'],
  ['leaveLoop', 'sleepPlainly', 'it did not await'],
] as const)(
  'after %s, an actor in %s is suspended with the reason "%s", since resume covers only the current handler',
  async (before, at, why) => {
    await using system = testSystem();
    const actor = await system.spawn(Resuming, undefined, { name: 'one', shutdown: 'kill' });
    const other = await system.spawn(Resuming, undefined, { shutdown: 'kill' });
    const tell = actor.tell as unknown as Record<string, (payload: unknown) => void>;
    const payloadOf = (kind: string): unknown => (/sleep/.test(kind) ? LONG : other);
    tell[before]?.(before === 'sleep' ? 1 : payloadOf(before));
    await system.advance(5);
    tell[at]?.(payloadOf(at));
    await system.advance(5);
    expect((await system.snapshot()).suspended[0]).toMatchObject({ actor: 'main/one', why });
  },
);
