/**
 * Compares one node's entity runtime with references. Each seed draws a workload, which controls the store and the
 * handlers. It can therefore inject a fault during an operation, and still predict the results and their times.
 */
import type { EntityType } from '@troupe/entity/internal';
import type { SimulatedProcess } from '@troupe/sim';
import { REQUESTED } from '../model/durable/part.ts';
import type { Application, Model, Run } from '../model/run.ts';
import { Harness, type Workload } from './harness.ts';

export type WorkloadClass = new (harness: Harness) => Workload;

export class RuntimeModel implements Model {
  readonly steps: number = 1;
  readonly processes: readonly string[] = ['a'];
  readonly #run: Run;
  readonly #kind: WorkloadClass;
  #harness!: Harness;
  #workload!: Workload;

  constructor(run: Run, kind: WorkloadClass) {
    this.#run = run;
    this.#kind = kind;
  }

  expectsLog(text: string): boolean {
    this.#harness.logs.push(text);
    return text.includes(REQUESTED) || this.#workload.expectedLogs?.test(text) === true;
  }

  async start(process: SimulatedProcess<Run>): Promise<Application> {
    this.#harness = new Harness(process);
    this.#workload = new this.#kind(this.#harness);
    if (this.#harness.definitions.length > 0) await this.#harness.boot();
    return this.#harness;
  }

  step(): Promise<void> {
    const [run, workload] = [this.#run, this.#workload];
    const deck = Object.entries(workload.operations).flatMap(([label, [weight, operation]]) =>
      Array.from({ length: weight }, () => [label, operation] as const),
    );
    return run.call(this.#kind.name, async () => {
      for (let step = 0; step < workload.steps; step++) {
        const [label, operation] = run.deal('operation', deck);
        run.note(label);
        await operation();
        await workload.verify?.();
        run.world.completed();
      }
    });
  }

  /** Without calls, the entities leave memory, and nothing keeps running. */
  finish(): Promise<void> {
    const [run, harness] = [this.#run, this.#harness];
    return run.call('finish', async () => {
      await this.#workload.finish?.();
      if (harness.definitions.length === 0) return;
      await harness.sleep(3_000 + 1.5 * Math.max(...harness.definitions.map((each) => (each as EntityType).idle)));
      run.expect('the entities in memory', await harness.countActive(), 0);

      await harness.entities.close();
      await harness.sleep(70_000);
      run.expect('the timers after closing', harness.system.kernel.timers.size, 0);
    });
  }
}
