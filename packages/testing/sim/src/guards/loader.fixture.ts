/** Loads a simulation whose actor calls a forbidden API or hangs, for the sandbox tests. */

import { defineActorSimulation } from '../actors/actor-simulation.ts';
import { actorRunnable, type Runnable } from '../run/runnable.ts';
import { type Act, Offender } from './guards.fixture.ts';

export const load = (what: Act | 'loop'): Promise<Runnable> =>
  Promise.resolve(
    actorRunnable(
      defineActorSimulation({
        name: 'offence',
        nodes: 1,
        options: {},
        faults: { processes: { crashes: () => 0 } },
        run: async (system) => {
          const offender = await system.spawn(Offender, undefined, { node: 'n1' });
          if (what === 'loop') offender.tell.loop();
          else await offender.ask.act(what);
        },
      }),
    ),
  );
