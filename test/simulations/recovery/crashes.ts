/** Kills and stops one process repeatedly while its steps run, and then lets its store fail. */

import type { AnyWorkflow } from '@troupe/workflow';
import type { Run } from '../model/run.ts';
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { Filler, fillHistory } from './history-limit.ts';
import { type Job, Refund, Tree, Work } from './jobs.ts';
import { type Host, RecoveryModel } from './recovery-model.ts';
import { Suspects, WATCHDOG } from './suspects.ts';

/** An attempt is logged once when it has run for this long. */
const SLOW_TICKS = 60_000;

class CrashModel extends RecoveryModel {
  readonly steps = 14;
  readonly #suspects: Suspects;
  #slowLogs = 0;

  constructor(run: Run) {
    super(run, false);
    this.#suspects = new Suspects(run);
  }

  override expectsLog(text: string): boolean {
    if (text.startsWith('a step of a workflow has not finished')) this.#slowLogs++;
    return super.expectsLog(text);
  }

  async step(): Promise<void> {
    const { run } = this;
    await run.world.sleep(10);
    await this.#retryParked();
    await this.beginJobs(run.pick('jobs', [1, 2, 4]), [3_000, 9_000, 20_000, 160_000]);
    await run.world.sleep(
      run.deal('uptime', [1_000, 3_300, 3_300, 3_300, 4_500, 14_000, 75_000]) + run.choose('pause', 100),
    );
    await this.cancelJobs(8);
    await this.#restart(run.deal('exit', ['kill', 'kill', 'kill', 'kill', 'stop']));
  }

  override async finish(): Promise<void> {
    const { run } = this;
    await run.world.sleep(10);
    await this.#retryParked();
    await run.call<Host>('terminate', ({ workflows }) =>
      Promise.all(this.#suspects.waiting.map(({ id }) => workflows.terminate(Work, id))),
    );
    for (const job of this.#suspects.waiting) this.#excuseDelay(job);
    for (let round = 0; round < 2; round++) {
      await this.beginJobs(8, [2_000, 4_000]);
      await this.beginJobs(4, [1_000, 2_000, 4_000], true);
      await this.beginOthers();
      await run.world.sleep(run.choose('pause', 700));
      await this.failStore(run.deal('outage', ['store outage', 'read outage']), 500 + run.choose('length', 3_000));
    }
    await super.finish();
    await run.call<Host>('fill a history', ({ workflows }) => fillHistory(run, workflows));
    const [least, most] = [SLOW_TICKS + WATCHDOG, SLOW_TICKS].map(
      (ticks) => this.attempts.filter(({ startedAt, endedAt }) => endedAt - startedAt >= ticks).length,
    );
    run.expect(
      'the warnings about slow steps',
      this.#slowLogs,
      Math.min(Math.max(this.#slowLogs, least as number), most as number),
    );
  }

  protected otherWorkflows(): AnyWorkflow[] {
    return [Tree, Refund, Filler];
  }

  async #restart(kind: 'kill' | 'stop'): Promise<void> {
    const [{ run }, suspects] = [this, this.#suspects];
    const { world } = run;
    do await world.sleep(203);
    while (this.attempts.some((each) => suspects.isUndecided(each)));
    for (const job of suspects.waiting) this.#excuseDelay(job);
    suspects.onExit([...this.jobs.values()], this.startedAt, kind === 'kill');
    // After a long outage, every run notices the crash as the process starts.
    const isBrief = kind === 'stop' || suspects.waiting.length + suspects.parked.size === 0;
    await this.disturb(kind, 'a', kind === 'kill' && isBrief ? WATCHDOG : 0, async () => {
      await this.exit(kind, 'a');
      await world.sleep(isBrief ? 1 : WATCHDOG);
      await world.start('a');
    });
    await this.untilRecovered();
  }

  #excuseDelay({ attempts }: Job): void {
    const interrupted = attempts.findLast(({ startedAt }) => startedAt < this.startedAt);
    if (interrupted !== undefined) interrupted.heldUntil = this.run.world.now;
  }

  async #retryParked(): Promise<void> {
    const [{ run }, { parked }] = [this, this.#suspects];
    await run.call<Host>('retry', async ({ workflows }) => {
      const listed = await workflows.list({ workflow: Work, status: 'parked' });
      this.#suspects.onParkedRuns(listed);
      run.expect(
        'the parked runs',
        listed.map(({ id, error }) => `${id} ${error?.code}`),
        Array.from(parked, ({ id }) => `${id} TROUPE_WORKFLOW_STEP_CRASHED`).sort(),
      );
      for (const job of parked) {
        run.note('a step that crashes is parked');
        this.#excuseDelay(job);
        await workflows.retry(Work, job.id);
      }
      parked.clear();
    });
  }
}

const simulation: ModelSimulation = modelSimulation('model:workflow-crashes', (run) => new CrashModel(run), [
  'a step that crashes is parked',
]);

/** The simulation that `troupe sim model:workflow-crashes --memory 4096` runs. A full history has 128 MiB. */
export default simulation;
