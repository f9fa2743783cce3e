import { expect, it } from 'vitest';
import { defineActorSimulation } from '../actors/actor-simulation.ts';
import { Book } from '../actors/explore-actors.fixture.ts';
import { actorRunnable } from './runnable.ts';

it('an exploration of actors respects its limits, and rejects options that apply only to cores', async () => {
  const { explore } = actorRunnable(
    defineActorSimulation({
      name: 'two writers',
      nodes: 2,
      options: {},
      observed: () => ({}),
      run: async (system, { nodes, ready }) => {
        const books = await Promise.all(nodes.map((node) => system.spawn(Book, undefined, { node })));
        ready();
        await Promise.all(books.map((book) => book.ask.read()));
      },
      exploration: { nodes: 2 },
    }),
  );
  const watch = { onBeat() {}, onProgress() {}, isCut: () => false };
  expect(await explore({}, watch)).toMatchObject({ verdict: 'holds' });
  expect(await explore({ maxStates: 1 }, watch)).toMatchObject({ bound: 'maxRuns' });
  expect(await explore({ maxDepth: 1 }, watch)).toMatchObject({ bound: 'maxChoices' });
  for (const option of ['symmetry', 'reduction'])
    expect(() => explore({ [option]: true }, watch)).toThrow(`got "${option}"`);
});
