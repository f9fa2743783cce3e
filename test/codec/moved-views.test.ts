import { createSystem, move } from 'troupe';
import { expect, it } from 'vitest';
import { giveBack, Neighbour } from '../threads/fixtures/long-loops.ts';

const VIEWS = [() => Float64Array.of(1.5, 2), () => Buffer.alloc(9, 7), () => new DataView(Uint8Array.of(3).buffer)];

it('moves a view within a thread, between threads and to a task, and keeps its class', async () => {
  await using system = await createSystem({ nodes: 1, askTimeout: 60_000 });
  const actors = await Promise.all(['main', 'n1'].map((node) => system.spawn(Neighbour, false, { node })));
  const routes = actors.map((actor) => (view: ArrayBufferView) => actor.ask.giveBack(view));
  for (const send of [...routes, (view: ArrayBufferView) => system.compute(giveBack, view)])
    for (const create of VIEWS) {
      const view = create();
      expect(await send(move(view))).toStrictEqual(create());
      expect(view.buffer.detached).toBe(true);
    }
});
