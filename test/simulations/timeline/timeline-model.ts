import { memoryStore } from '@troupe/entity/extension';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { type AnyWorkflow, attach, start } from '@troupe/workflow';
import { useInstantTurns } from '../instant-turns.ts';
import { type Application, codeOf, type Model, type Run } from '../model/run.ts';
import type { Theme } from './generator.ts';
import { DEPLOYMENTS, type Deployment } from './program.ts';
import { StoredRuns } from './stored-runs.ts';
import { Timeline } from './timeline.ts';

export class TimelineModel implements Model {
  readonly steps: number = DEPLOYMENTS;
  readonly processes: readonly string[] = ['a'];
  readonly #run: Run;
  readonly #themes: readonly Theme[];
  readonly #store = { ...memoryStore(), storeId: 'custom' };
  readonly #stored = new StoredRuns(this.#store);
  #timelines: Timeline[] = [];
  #deployment: Deployment | undefined;
  #process!: SimulatedProcess<Run>;

  constructor(run: Run, themes: readonly Theme[]) {
    this.#themes = themes;
    this.#run = run;
  }

  expectsLog(): boolean {
    return true;
  }

  /** This system keeps the process alive between the deployments, each of which has its own. */
  async start(process: SimulatedProcess<Run>): Promise<Application> {
    this.#process = process;
    this.#timelines = this.#themes.map((theme) => new Timeline(process, theme));
    return { system: await createSystem({ nodes: 'inline' }) };
  }

  async step(): Promise<void> {
    await this.#run.call('deploy', () => this.#deploy(this.#nextDeployment()));
  }

  async finish(): Promise<void> {}

  #nextDeployment(): Deployment {
    const run = this.#run;
    const { index = -1, acceptsAnyType = false } = this.#deployment ?? {};
    return (this.#deployment = {
      index: index + 1,
      acceptsAnyType: acceptsAnyType || !run.oneIn(2, 'store without an index'),
    });
  }

  async #deploy(deployment: Deployment): Promise<void> {
    const [run, { now, sleep }] = [this.#run, this.#process];
    const { acceptsAnyType } = deployment;
    await using system = await createSystem({ nodes: 'inline' });
    useInstantTurns(system);
    // As on real threads, replays then take their fast path.
    if (run.oneIn(2, 'drains'))
      Object.assign(system.kernel.host.turns, { whenDrained: system.kernel.host.turns.later });
    const workflows: AnyWorkflow[] = [];
    for (const each of this.#timelines) workflows.push(await each.deploy(deployment, system, this.#stored));
    const service = await start(system, { workflows, storage: { ...this.#store, acceptsAnyType } });
    const handle = run.oneIn(2, 'attached') ? await attach(system, run.pick('expected', [{}, { workflows }])) : service;
    run.expect('the workflows of a handle', handle.workflows, workflows.map(({ name }) => name).sort());
    run.expect(
      'a call for another workflow',
      await handle.get('Unknown', 'id').catch(codeOf),
      'TROUPE_WORKFLOW_UNKNOWN',
    );
    const ticks = 3_000 + run.choose('length of the deployment', 6_000);
    await Promise.all([sleep(ticks), ...this.#timelines.map((each) => each.use(handle, now() + ticks))]);
    await handle.close();
    await service.close();
    for (const method of ['get', 'delete', 'unschedule', 'result'] as const)
      run.expect(
        `${method} after close`,
        await handle[method](workflows[0] as AnyWorkflow, 'id').catch(codeOf),
        'TROUPE_SERVICE_CLOSED',
      );
    run.expect('list after close', await handle.list({ status: 'parked' }).catch(codeOf), 'TROUPE_STOPPED');
    await sleep(run.pick('outage', [10, 10, 700, 2_500, 25_000]));
    for (const each of this.#timelines) await each.verify(this.#stored);
    await this.#replaceFinished();
  }

  async #replaceFinished(): Promise<void> {
    for (const each of this.#timelines.splice(0)) {
      if (each.horizon === Infinity) this.#timelines.push(each);
      else {
        await this.#stored.drop(each.name);
        this.#timelines.push(new Timeline(this.#process, each.theme));
      }
    }
  }
}
