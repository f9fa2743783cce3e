/** Work that reaches a queue or a run by two routes, on simulated threads whose messages take different times. */

import { start } from 'troupe/durable';
import { expect, it } from 'vitest';
import { delays, simulateActors } from '../simulate.ts';
import { DEFINITIONS, Jobs, Pair, Sender } from './intake.fixture.ts';

const KEYS = Array.from({ length: 16 }, (_, index) => `k${index}`);

it.each([0, 1])("keeps a handle's job and event behind those of an entity that has replied (seed %i)", async (seed) => {
  await simulateActors({ seed, nodes: 3, faults: delays(50) }, async (system) => {
    const { queues, workflows } = await start(system, { ...DEFINITIONS, storage: 'memory' });
    for (const id of KEYS) {
      const { ask } = system.entity(Sender, id);
      await ask.send('entity');
      await queues.enqueue(Jobs, 'handle', { orderingKey: 'k' });
      await workflows.begin(Pair, undefined, { id });
      await ask.notify(id);
      await workflows.send(Pair, id, 'next', 'handle');
      expect(await workflows.result(Pair, id)).toEqual(['entity', 'handle']);
    }
    const seen: string[] = [];
    await new Promise<void>((resolve) =>
      queues.consume(Jobs, ({ payload }) => seen.push(payload) === 2 * KEYS.length && resolve()),
    );
    expect(seen).toEqual(KEYS.flatMap(() => ['entity', 'handle']));
  });
});
