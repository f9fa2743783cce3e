/** Loads simulations by name for the sandbox tests, including ones that hang, exhaust memory or exit. */
import { workerData } from 'node:worker_threads';
import { historyOf } from '@troupe/check';
import { explained } from '../client-history.ts';
import { coreRunnable, type Runnable } from '../run/runnable.ts';
import type { Simulation } from '../simulation.ts';
import { type Mutex, mutexSimulation } from './mutual-exclusion.fixture.ts';

export function load(argument: unknown): Promise<Runnable> {
  const simulation = mutexSimulation(argument === 'wrong');
  switch (argument) {
    case 'right':
    case 'wrong':
      return Promise.resolve(coreRunnable(simulation));
    case 'endless':
      return Promise.resolve(
        coreRunnable(
          onGrant(simulation, () => {
            for (;;);
          }),
        ),
      );
    case 'greedy': {
      const hoard: number[][] = [];
      return Promise.resolve(
        coreRunnable(
          onGrant(simulation, () => {
            for (;;) hoard.push(new Array<number>(10_000).fill(hoard.length));
          }),
        ),
      );
    }
    case 'greedy in a tight loop': {
      const hoard: number[][] = [];
      return Promise.resolve(
        coreRunnable(
          onGrant(simulation, () => {
            for (;;) hoard.push(new Array<number>(1_000).fill(0));
          }),
        ),
      );
    }
    case 'greedy for buffers': {
      const hoard: Uint8Array[] = [];
      return Promise.resolve(
        coreRunnable(
          onGrant(simulation, () => {
            for (;;) hoard.push(new Uint8Array(2 ** 20).fill(1));
          }),
        ),
      );
    }
    case 'exits':
      return Promise.resolve(coreRunnable(onGrant(simulation, () => process.exit(3))));
    case 'exits, then hangs when diagnosed':
      if (!workerData.isCareful) return load('exits');
      return Promise.resolve(
        coreRunnable(
          onGrant(simulation, () => {
            process.stdout.write('\n');
            for (;;);
          }),
        ),
      );
    case 'rejects':
      return Promise.resolve(
        coreRunnable(onGrant(simulation, () => void Promise.reject(new RangeError('nobody cares')))),
      );
    case 'remembers': {
      let runs = 0;
      return Promise.resolve(
        coreRunnable({
          ...simulation,
          options: (self, nodes) => ({ self, nodes: runs++ % 5 < 3 ? nodes : nodes.toReversed() }),
        }),
      );
    }
    case 'draws':
      return Promise.resolve(coreRunnable(onGrant(simulation, () => void Math.random())));
    case 'promises': {
      const always = { soon: () => Promise.resolve(true) } as unknown as NonNullable<typeof simulation.always>;
      return Promise.resolve(coreRunnable({ ...simulation, always }));
    }
    case 'checks slowly':
      return Promise.resolve(coreRunnable({ ...simulation, finally: { linearizable: checkSlowly } }));
    case 'malformed':
      return Promise.resolve(coreRunnable({ ...simulation, nodes: 0 }));
    case 'loops at load':
      for (;;);
    case 'exits at load':
      return process.exit(4);
    default:
      return Promise.reject(new Error(`no such simulation: ${String(argument)}`));
  }
}

/** Computes for a few seconds, in many short steps of a model. */
function checkSlowly(): true | string {
  const events = Array.from({ length: 1_000 }, () => [
    { type: 'invoke' as const, process: 0, input: null },
    { type: 'ok' as const, process: 0, output: null },
  ]);
  const step = (state: number): number => {
    let next = state;
    for (let round = 0; round < 400_000; round++) next = Math.sqrt(next + round);
    return next;
  };
  return explained(historyOf(events.flat()), { name: 'slow', init: () => 0, step });
}

function onGrant<O>(simulation: Simulation<Mutex, O>, act: () => void): Simulation<Mutex, O> {
  const { core } = simulation;
  const bad: typeof core = {
    ...core,
    step: (state, event, out) => {
      if (event.kind === 'message' && event.message.kind === 'grant') act();
      core.step(state, event, out);
    },
  };
  return { ...simulation, core: bad };
}
