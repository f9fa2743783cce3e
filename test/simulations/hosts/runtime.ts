/** Predicts how one host treats calls, readers, reminders and stored data when they meet a limit, an outage or other code. */
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { PROGRAMMING_ERROR } from '../log-watch.ts';
import type { Model, Run } from '../model/run.ts';
import { modelSimulation } from '../model/simulation.ts';
import { CALL_OPERATIONS, overload } from './call-operations.ts';
import { Reports } from './definitions.ts';
import { startAndClose } from './life-cycle.ts';
import { LoneHost } from './lone-host.ts';
import { useReaders } from './readers.ts';
import { SAVED_WORK_OPERATIONS } from './saved-work.ts';

const OPERATIONS = Object.entries({
  ...CALL_OPERATIONS,
  ...SAVED_WORK_OPERATIONS,
  readers: useReaders,
  'starts and closes': startAndClose,
});
const OPERATION_TICKS_MAX = 600_000;

class RuntimeModel implements Model<LoneHost> {
  readonly steps: number = OPERATIONS.length + 4;
  readonly processes: readonly string[] = ['a'];
  readonly reports = new Reports();
  readonly #run: Run;

  constructor(run: Run) {
    this.#run = run;
  }

  expectsLog(text: string): boolean {
    return !PROGRAMMING_ERROR.test(text);
  }

  async start(process: SimulatedProcess<Run>): Promise<LoneHost> {
    const system = await createSystem({ nodes: this.#run.pick('workers', ['inline', 1, 2]) });
    const host = new LoneHost(process, system, this.reports);
    await host.open();
    return host;
  }

  async step(): Promise<void> {
    const run = this.#run;
    const done = run.call(...run.deal('operation', OPERATIONS));
    run.deadline = run.world.now + OPERATION_TICKS_MAX;
    await done;
  }

  /** An overload costs as much as the rest of a run. */
  async finish(): Promise<void> {
    if (this.#run.oneIn(4, 'overload')) await this.#run.call('overload', overload);
  }
}

export default modelSimulation('model:runtime', (run) => new RuntimeModel(run), ['overload']);
