/** Readers on crashing nodes share one counter. To see a failure, make a reader call `add` twice. */
import { isTroupeError } from 'troupe';
import { defineActorSimulation } from 'troupe/sim';
import { Counter, Reader } from './counter.ts';

export default defineActorSimulation({
  name: 'words',
  nodes: 2,
  observed: () => ({ sent: 0, acknowledged: 0, counted: 0 }),
  async run(system, world) {
    const { observed } = world;
    const counter = await system.spawn(Counter, undefined, { node: 'main' }); // `main` never crashes
    while (world.now < 500) {
      try {
        const node = `n${1 + world.choose('node', 2)}`;
        const reader = await system.spawn(Reader, counter, { node, restart: 'temporary' });
        observed.sent += 2;
        observed.acknowledged += await reader.ask.read('two words');
        world.completed();
      } catch (error) {
        if (!isTroupeError(error)) throw error; // otherwise, the reader's node has crashed
      }
      await world.sleep(20);
    }
    observed.counted = await counter.ask.get();
  },
  finally: {
    'every acknowledged word is counted': ({ observed }) => observed.counted >= observed.acknowledged,
    'no word is counted twice': ({ observed }) => observed.counted <= observed.sent,
  },
  sometimes: { 'a node is down': ({ nodes }) => nodes.some(({ isUp }) => !isUp) },
});
