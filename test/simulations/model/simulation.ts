/**
 * Model-based simulations. One client uses the whole API of a service, and a reference model predicts every result.
 * Processes stop, lose power and are restored only between operations, so no outcome is unknown, no call may fail, and
 * nothing unexpected may be logged. The other simulations cover faults during an operation.
 *
 * @paper Claessen and Hughes: Testing monadic code with QuickCheck (Haskell Workshop 2002)
 */
import { currentProcess } from '@troupe/actors/host';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessSimulation, type SimulatedProcess } from '@troupe/sim';
import { watchLog } from '../log-watch.ts';
import { type Application, type Model, Run } from './run.ts';

export type ModelSimulation = ProcessSimulation<Record<string, Application>, Run>;

export const PROCESSES: readonly string[] = [...'abcde'];
/** Longer than any run, so that disks and threads keep their random delays. */
const SAFETY_TICKS = 6 * 3_600_000;

const runs = new WeakMap<object, Run>();

/** Returns the run, to the code of a definition on any thread. */
export const currentRun = (): Run => runs.get(currentProcess()?.launcher as object) as Run;

function main(process: SimulatedProcess<Run>): Promise<Application> {
  const { observed: run } = process;
  runs.set(currentProcess()?.launcher as object, run);
  watchLog((text) => run.model.expectsLog(text) || (run.unexpectedLog ??= `${text}, ${run.history}`));
  return run.model.start(process);
}

/** @param conditions The labels of `Run.note` that some seed must reach. */
export function modelSimulation(
  name: string,

  createModel: (run: Run) => Model,
  conditions: readonly string[],
): ModelSimulation {
  return defineProcessSimulation<Record<string, Application>, Run>({
    name,
    variesThresholds: true,
    observed: (choose) => new Run(choose, createModel),
    processes: Object.fromEntries(PROCESSES.map((process) => [process, main])),
    faults: {
      processes: { crashes: () => 0, pauses: false, threadCrashes: false, gapMax: SAFETY_TICKS },
      network: { partitions: false, slowMax: 0 },
      connections: { delayMax: 1, resets: false, stallMax: 0, splits: false, halfOpen: false },
      broker: NO_BROKER_FAULTS,
      disk: { delayMax: 2 as never },
      clocks: { driftPerMillion: 0, offsetMax: 0 as never },
    },
    safetyTicks: SAFETY_TICKS,
    shownActors: [],
    async run(world) {
      const run = world.observed;
      const { model } = run;
      run.world = world;
      for (const process of PROCESSES) if (!model.processes.includes(process)) world.kill(process);
      await Promise.all(model.processes.map((process) => world.whenUp(process)));
      for (let step = 0; step < model.steps; step++) await model.step();
      await model.finish();
    },
    always: {
      'every result is the one that the model predicts': ({ observed }) => observed.mismatch ?? true,
      'only the expected warnings and errors are logged': ({ observed }) => observed.unexpectedLog ?? true,
      'every operation ends': ({ now, observed }) => now < observed.deadline || observed.history,
      'no process fails, or outlasts a graceful stop': ({ exits }) => {
        const exit = exits.at(-1);
        return !exit || exit.reason === 'stopped' || exit.reason === 'power-loss' || `${exit.reason}: ${exit.error}`;
      },
    },
    sometimes: Object.fromEntries(conditions.map((each) => [each, ({ observed }) => observed.reached.has(each)])),
  });
}
