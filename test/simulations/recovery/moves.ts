/** Moves the shards of running steps to a host that joins, and then stops runs and removes either host. */

import { type AnyWorkflow, defineWorkflow } from '@troupe/workflow';
import type { Run } from '../model/run.ts';
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { type Host, RecoveryModel } from './recovery-model.ts';

/** How long work may wait after each event. A killed host's leases must expire. */
const RECOVERY = { start: 1_500, stop: 1_500, kill: 11_000 } as const;

const TENANTS = 3;

class MoveModel extends RecoveryModel {
  readonly steps = 3;
  /** The limit per tenant, which each new host raises. */
  #limit = 0;

  constructor(run: Run) {
    super(run, true);
  }

  async step(): Promise<void> {
    const { run, processes } = this;
    const joining = processes.includes('a') ? 'b' : 'a';
    await this.beginJobs(20, [4_000, 8_000, 16_000, 24_000]);
    await this.disturb('start', joining, RECOVERY.start, () => run.world.start(joining));
    processes.push(joining);
    await this.untilRecovered();
    await this.cancelJobs(5);
    await this.terminateJobs(5);
    if (run.deal('store fails', [true, false, false]))
      await this.failStore('store outage', run.pick('length', [1_000, 9_000]));
    else await run.world.sleep(run.deal('time together', [1_000, 11_000]));
    await this.beginJobs(6, [2_000, 6_000]);
    await this.cancelJobs(5);
    const prefix = await this.#beginLimited();
    const [kind, position] = run.deal('exit', [
      ['stop', 0],
      ['kill', 0],
      [run.pick('kind', ['stop', 'kill']), 1],
    ]);
    const [leaving = ''] = processes.splice(position, 1);
    await this.disturb(kind, leaving, RECOVERY[kind], () => this.exit(kind, leaving));
    await this.untilRecovered();
    if (position === 0)
      await run.call<Host>('list', async ({ workflows }) => {
        const runs = await workflows.list({ workflow: 'Limited', prefix });
        run.expect(
          'the runs that wait under a former limit',
          runs.filter(({ pending }) => pending[0]?.kind !== 'wait'),
          [],
        );
      });
  }

  protected otherWorkflows(): AnyWorkflow[] {
    const concurrency = { key: String, limitPerKey: ++this.#limit };
    return [defineWorkflow(import.meta, 'Limited', (flow) => flow.waitFor('never'), { concurrency })];
  }

  /** Begins as many runs of some tenants as the newest host allows, and returns the prefix of their ids. */
  async #beginLimited(): Promise<string> {
    const prefix = `${this.run.nextId()}-`;
    await this.run.call<Host>('begin limited runs', async ({ workflows }) => {
      for (let index = 0; index < TENANTS * this.#limit; index++)
        await workflows.begin('Limited', prefix + (index % TENANTS), { id: prefix + index });
    });
    return prefix;
  }
}

const simulation: ModelSimulation = modelSimulation('model:workflow-moves', (run) => new MoveModel(run), []);

/** The simulation that `troupe sim model:workflow-moves` runs. */
export default simulation;
