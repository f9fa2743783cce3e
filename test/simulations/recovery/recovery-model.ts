/** Runs long steps while processes start, stop and are killed, or while their store is down. */
import type { System } from '@troupe/actors';
import { start } from '@troupe/durable';
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import { nats } from '@troupe/nats';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import type { AnyWorkflow, Workflows } from '@troupe/workflow';
import { useInstantTurns } from '../instant-turns.ts';
import { PROGRAMMING_ERROR } from '../log-watch.ts';
import { codeOf, type Model, type Run } from '../model/run.ts';
import { AttemptRules, type Disturbance } from './attempt-rules.ts';
import {
  type Attempt,
  Echo,
  type Job,
  jobsOf,
  type Plan,
  Refund,
  SHORT_TICKS,
  TIMEOUT,
  TROUBLES,
  Tree,
  Work,
} from './jobs.ts';

export interface Host {
  readonly system: System;
  readonly workflows: Workflows;
}

const CLUSTER = { servers: 'broker:4222', name: 'recovery', peerTimeout: 2_000, evictAfter: 3_000 } as const;

export abstract class RecoveryModel implements Model<Host> {
  abstract readonly steps: number;
  readonly processes: string[] = ['a'];
  protected readonly run: Run;
  protected readonly rules: AttemptRules;
  protected readonly jobs: Map<string, Job> = new Map();
  /** When a process last started its service. */
  protected startedAt = 0;
  readonly #isCluster: boolean;
  readonly #store: EntityStore;
  /** By id, the results that callers have got, and those that the other workflows must have. */
  readonly #results = new Map<string, string>();
  readonly #expected = new Map<string, readonly [workflow: string, result: string]>();
  #outage: Disturbance['kind'] | undefined;
  /** The wall clock at tick 0. */
  #origin = 0;

  constructor(run: Run, isCluster: boolean) {
    const inner = memoryStore();
    const down = (): Promise<never> => Promise.reject(new Error('The store is down.'));
    this.run = run;
    this.rules = new AttemptRules(isCluster);
    this.#isCluster = isCluster;
    this.#store = {
      ...inner,
      storeId: 'custom',
      acceptsAnyType: isCluster || run.oneIn(2, 'accepts any type'),
      save: (changes) => (this.#outage === 'store outage' ? down() : inner.save(changes)),
      claim: (shards) => (this.#outage === 'store outage' ? down() : inner.claim(shards)),
      listItems: async (range) => (this.#outage ? await down() : ((await inner.listItems?.(range)) ?? [])),
    };
    jobsOf.set(run, this.jobs);
  }

  abstract step(): Promise<void>;

  /** Called at each start. */
  protected abstract otherWorkflows(): AnyWorkflow[];

  expectsLog(text: string): boolean {
    return !PROGRAMMING_ERROR.test(text);
  }

  async start({ name, now }: SimulatedProcess<Run>): Promise<Host> {
    const cluster = this.#isCluster && { cluster: nats({ ...CLUSTER, process: name }) };
    const system = await createSystem({ nodes: 'inline', ...cluster });
    useInstantTurns(system);
    const { workflows } = await start(system, {
      workflows: [Work, ...this.otherWorkflows()],
      entities: [Echo],
      storage: this.#store,
    });
    this.startedAt = this.run.world.now;
    this.#origin = now() - this.startedAt;
    return { system, workflows };
  }

  async finish(): Promise<void> {
    const { run, rules } = this;
    await this.untilRecovered();
    await run.world.sleep(2 * TIMEOUT);
    await run.call<Host>('check', async ({ workflows, system }) => {
      for (const { id, endedAt } of await workflows.list({ workflow: Work, limit: 1_000 }))
        if (endedAt === undefined) await workflows.terminate(Work, id).catch(codeOf);
      await run.world.sleep(1_500);
      for (const job of this.jobs.values()) {
        const { status = 'parked', endedAt = 0, output } = (await workflows.get(Work, job.id)) ?? {};
        const broken = [...rules.violations(job, { status, endedAt: endedAt - this.#origin })];
        if (broken.length > 0)
          run.expect(
            'a job',
            { broken, ...job, disturbances: rules.disturbances.filter(({ until }) => until > job.begunAt) },
            'correct',
          );
        const result = output ?? `TROUPE_WORKFLOW_${status.toUpperCase()}`;
        if (!rules.mayBeSuspect(job, Infinity))
          run.expect(`the result of ${job.id}`, this.#results.get(job.id) ?? result, result);
      }
      for (const [id, [workflow, result]] of this.#expected) {
        run.expect(
          `the result of ${id}`,
          await workflows.result(workflow, id, { timeout: 1_000 }).catch(codeOf),
          result,
        );
        const requestId = `workflow:Refund/${id}/pay`;
        if (workflow === 'Refund')
          run.expect(
            'a request that follows a compensation',
            await system.entity(Echo, id).ask.echo('step', { requestId }),
            'step',
          );
      }
    });
  }

  protected get attempts(): Attempt[] {
    return [...this.jobs.values()].flatMap(({ attempts }) => attempts);
  }

  protected async beginJobs(count: number, durations: readonly number[], ignoresSignal = false): Promise<void> {
    const { run } = this;
    const begin = async (workflows: Workflows): Promise<void> => {
      const [id, plan] = [`job-${run.nextId()}`, this.#newPlan(durations, ignoresSignal)];
      const { length } = this.rules.disturbances;
      this.jobs.set(id, { id, ...plan, begunAt: run.world.now, attempts: [] });
      await workflows.begin(Work, plan, { id });
      const isStopping = (): boolean =>
        this.rules.disturbances.slice(length).some(({ kind, until }) => kind === 'stop' && until === Infinity);
      void workflows
        .result(Work, id)
        .catch(codeOf)
        .then((result) => (isStopping() && /STOPPED|CLOSED/.test(result)) || this.#results.set(id, result));
    };
    await run.call<Host>('begin', ({ workflows }) =>
      Promise.all(Array.from({ length: count }, () => begin(workflows))),
    );
  }

  protected async beginOthers(): Promise<void> {
    const { run } = this;
    await run.call<Host>('begin others', async ({ workflows }) => {
      const [widths, length] = run.deal('tree', [
        [[2, 2], 1],
        [[7], 230_000],
        [[13], 130_000],
      ]);
      const [payload, id] = [
        'x'.repeat(length),
        `tree-${run.nextId()}`.padEnd(run.deal('length of the id', [0, 487, 488, 512]), '-'),
      ];
      this.#expected.set(await workflows.begin(Tree, { widths, payload }, { id }), ['Tree', payload + payload]);
      for (let count = 0; count < 3; count++) {
        const affixes = ['prefix', 'suffix'].map((label) => run.pick(label, ['', '', ':', 'x']));
        this.#expected.set(await workflows.begin(Refund, affixes), ['Refund', 'TROUPE_WORKFLOW_FAILED']);
      }
    });
  }

  protected async cancelJobs(odds: number): Promise<void> {
    const { run } = this;
    const isOpen = ({ phase, cancelledAt, isTerminated, attempts }: Job): boolean =>
      phase === 'step' && !cancelledAt && !isTerminated && attempts.at(-1)?.outcome !== 'success';
    const jobs = [...this.jobs.values()].filter((job) => isOpen(job) && run.oneIn(odds, 'cancel'));
    const cancel = async (workflows: Workflows, job: Job): Promise<void> => {
      const { now } = run.world;
      if ((await workflows.cancel(Work, job.id).catch(codeOf)) !== 'TROUPE_WORKFLOW_FINISHED') job.cancelledAt = now;
    };
    await run.call<Host>('cancel', ({ workflows }) => Promise.all(jobs.map((job) => cancel(workflows, job))));
  }

  protected async terminateJobs(odds: number): Promise<void> {
    const { run } = this;
    const jobs = [...this.jobs.values()].filter(
      ({ cancelledAt, attempts }) => !cancelledAt && !attempts.at(-1)?.outcome && run.oneIn(odds, 'terminate'),
    );
    for (const job of jobs) job.isTerminated = true;
    await run.call<Host>('terminate', ({ workflows }) =>
      Promise.all(jobs.map(({ id }) => workflows.terminate(Work, id).catch(codeOf))),
    );
  }

  /** @param recovery How long the event may delay work after it is over. */
  protected async disturb(
    kind: Disturbance['kind'],
    process: string,
    recovery: number,
    event: () => unknown,
  ): Promise<void> {
    const { world } = this.run;
    const disturbance = { kind, process, from: world.now, until: Infinity };
    this.run.note(kind);
    this.rules.disturbances.push(disturbance);
    await event();
    disturbance.until = world.now + recovery;
  }

  protected async exit(kind: 'stop' | 'kill', process: string): Promise<void> {
    const { world } = this.run;
    await (kind === 'stop' ? world.stop(process) : world.kill(process, { powerLoss: true }));
    for (const attempt of this.attempts)
      if (attempt.process === process && !attempt.outcome)
        Object.assign(attempt, { outcome: 'killed', endedAt: world.now });
  }

  protected async failStore(kind: 'store outage' | 'read outage', ticks: number): Promise<void> {
    await this.disturb(kind, '', kind === 'read outage' ? 1_000 : 11_000, async () => {
      this.#outage = kind;
      await this.run.world.sleep(ticks);
      this.#outage = undefined;
    });
    await this.untilRecovered();
  }

  protected async untilRecovered(): Promise<void> {
    const { world } = this.run;
    await world.sleep(this.rules.deadline(world.now) - world.now);
  }

  #newPlan(durations: readonly number[], ignoresSignal: boolean): Plan {
    const { run } = this;
    const trouble = ignoresSignal
      ? undefined
      : run.deal('trouble', [...TROUBLES, 'error', 'timeout', ...TROUBLES.map(() => undefined)]);
    const times = trouble === 'lost call' || trouble === 'outage' ? 5 : 1 + run.choose('failures', 2);
    const troubles = trouble === undefined ? [] : new Array(times).fill(trouble);
    const longest = trouble === undefined ? run.deal('duration', durations) : times > 2 ? SHORT_TICKS : TIMEOUT - 100;
    const ticks = longest - 10 * run.choose('ticks', Math.ceil(longest / 20));
    return {
      phase: run.pick('phase', ['step', 'step', 'compensation']),
      ticks,
      troubles,
      ignoresSignal,
      hasOwnAttempts: run.oneIn(2, 'attempts'),
    };
  }
}
