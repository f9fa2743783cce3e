/** Measures node startup and system shutdown. */
import { createSystem } from 'troupe';
import { type Bench, timed } from '../harness/outcome.ts';
import { SLICE } from '../workloads/burst.ts';
import { firstReply } from '../workloads/first-reply.ts';
import { installStandalone } from './installed-runtime.ts';
import type { Prepare } from './subject.ts';
import { Echo, Holder } from './troupe.actors.ts';

export const start: Readonly<Record<string, Prepare>> = {
  'node-start': () => nodeStart('node-start'),
  'node-start-one': () => nodeStart('node-start-one'),
};

const PROGRAM = {
  'echo.js': `
    import { defineActor } from 'troupe';
    export const Echo = defineActor(import.meta, 'Echo', { init: () => ({}), on: { echo: (_state, n) => n } });`,
  'main.js': `
    import { createSystem } from 'troupe';
    import { Echo } from './echo.js';
    await using system = await createSystem({ nodes: 1 });
    const echo = await system.spawn(Echo, undefined, { node: 'n1' });
    replied(await echo.ask.echo(7));`,
};

/** The program imports the self-contained package, as users do. */
export const packedFirstReply: Prepare = () => firstReply({ files: PROGRAM, install: installStandalone });

/** The stop time includes ending the threads. The nodes' counters confirm that every actor stopped. */
export const stopOnThreads: Prepare = () => ({
  async run(count) {
    const system = await createSystem({ nodes: 2 });
    const workers = system.nodes.slice(1);
    // Load the module first, so that the spawn time does not include it.
    for (const node of workers) await system.stop(await system.spawn(Holder, 0, { node }));
    const stopped = () => workers.reduce((sum, node) => sum + (system.counters().get(node)?.stopped ?? 0) - 1, 0);
    const started = performance.now();
    for (let left = count; left > 0; left -= SLICE)
      await Promise.all(Array.from({ length: Math.min(SLICE, left) }, (_, n) => system.spawn(Holder, n)));
    const spawning = performance.now() - started;
    const outcome = await timed(count, () => system[Symbol.asyncDispose](), stopped);
    const stopping = outcome.milliseconds;
    const figures = {
      'stop-per-spawn': stopping / spawning,
      'stop-on-threads': stopping,
      'spawn-on-threads': spawning,
    };
    return { ...outcome, figures };
  },
});

/** Spawning an actor on each node confirms that it is ready. */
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
