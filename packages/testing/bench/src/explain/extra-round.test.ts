import { defineActor } from '@troupe/actors';
import { createSystem } from '@troupe/threads';
import { expect, it } from 'vitest';
import type { Measurement } from '../result.ts';
import { explain } from './extra-round.ts';

export const Lookup = defineActor(import.meta, 'Lookup', {
  init: () => ({}),
  mailbox: { capacity: 4 },
  on: {
    get: (_state, _: void, ctx) => ctx.later(() => ctx.sleep(40)),
    async getAfterAwait(_state, _: void, ctx) {
      await null;
      return ctx.later(() => ctx.sleep(40), { done: () => 'found' });
    },
  },
});

it.each([
  ['get', 4, true],
  ['getAfterAwait', 4, true],
  ['get', 3, false],
] as const)('measures the pause of an actor whose %s has %i pending replies', async (handler, callers, isPaused) => {
  await using system = await createSystem({ nodes: 'inline', handleSigterm: false });
  const lookup = await system.spawn(Lookup);
  const applyLoad = async (): Promise<Measurement> => {
    await Promise.all(Array.from({ length: callers }, () => lookup.ask[handler]()));
    return { seconds: 1, operationsPerSecond: 1, latencyP50Microseconds: 1 } as Measurement;
  };
  const explanation = await explain({ system, directory: undefined, timeout: 30_000, applyLoad });
  expect(explanation?.actors.map(({ definition, pausedShare }) => [definition, pausedShare > 0])).toEqual([
    ['Lookup', isPaused],
  ]);
});
