/** Measures node startup. Spawning an actor on each node confirms that it is ready. */
import { createSystem } from 'troupe';
import { type Bench, timed } from '../harness/outcome.ts';
import type { Prepare } from './subject.ts';
import { Echo } from './troupe.actors.ts';

export const start: Readonly<Record<string, Prepare>> = {
  'node-start': () => nodeStart('node-start'),
  'node-start-one': () => nodeStart('node-start-one'),
};

function nodeStart(name: string): Bench {
  return {
    async run(count) {
      let answered = 0;
      const started = performance.now();
      const system = await createSystem({ nodes: count });
      const milliseconds = performance.now() - started;
      const answers = async () => {
        for (const node of system.nodes.slice(1)) {
          const there = await system.spawn(Echo, undefined, { node });
          if ((await there.ask.number(answered)) === answered) answered++;
        }
        await system[Symbol.asyncDispose]();
      };
      const outcome = await timed(count, answers, () => answered);
      return { ...outcome, milliseconds, figures: { [name]: milliseconds } };
    },
  };
}
