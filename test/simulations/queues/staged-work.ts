/** Submits jobs and runs to PostgreSQL by every path, and keeps the reference for what is stored. */
import type { System } from '@troupe/actors';
import type { DurableApp, StartOptions } from '@troupe/durable';
import { defineEntity } from '@troupe/entity';
import * as queue from '@troupe/queue';
import { defineWorkflow, type Workflow } from '@troupe/workflow';
import { codeOf, collect, type Run } from '../model/run.ts';
import type { SqlLink } from '../sql-link.ts';

export const MAX_DEPTH = 5;
const WINDOW = 3_000;
const CONFLICT = 'TROUPE_QUEUE_ID_CONFLICT';

export const Jobs: queue.QueueDefinition<string> = queue.defineQueue(import.meta, 'Jobs', {
  deduplicationWindow: WINDOW,
});
export const Small: queue.DurableTopic<string> = queue.defineDurableTopic(import.meta, 'Small', {
  maxDepth: MAX_DEPTH,
  subscriptions: { x: {}, y: {} },
});
export const Echo: Workflow<string, string> = defineWorkflow(
  import.meta,
  'Echo',
  async (_flow, input: string) => input,
);
const Sender = defineEntity(import.meta, 'Sender', {
  init: () => ({}),
  on: {
    submit(_state, jobs: readonly Job[], ctx) {
      for (const { payload, options } of jobs) queue.enqueue(ctx, Jobs, payload, options);
    },
  },
});
export const DEFINITIONS: Omit<StartOptions, 'storage'> = {
  queues: [Jobs, Small],
  workflows: [Echo],
  entities: [Sender],
};

export interface Member {
  readonly system: System;
  readonly app: DurableApp;
}

export type Path = 'handle' | 'transaction' | 'entity';

interface Job {
  readonly payload: string;
  readonly options: queue.MessageOptions;
  readonly sentAt: number;
  /** Its deduplication window has begun by then. */
  admittedBy: number;
  id?: number;
}

export class StagedWork {
  /** The waiting jobs, in the order of their commits. */
  readonly jobs: Job[] = [];
  readonly dead: string[] = [];
  /** The inputs of the runs whose results have not been checked, by id. */
  readonly runs: Map<string, string> = new Map();
  hasHost = true;
  readonly #run: Run;
  readonly #link: SqlLink;
  readonly #remembered = new Map<string | undefined, Job>();
  readonly #named: [id: string, input: string][] = [];

  constructor(run: Run, link: SqlLink) {
    this.#run = run;
    this.#link = link;
  }

  /** Adds a job without a deduplication id to the reference. */
  add(options: queue.MessageOptions = { orderingKey: 'k' }): Job {
    const job = this.#newJob(options);
    this.jobs.push(job);
    return job;
  }

  transact(work: (transaction: queue.SqlTransaction) => Promise<unknown>, end = 'COMMIT'): Promise<unknown> {
    return this.#link.session((client) =>
      client
        .query('BEGIN')
        .then(() => work(client))
        .finally(() => client.query(end)),
    );
  }

  async submit({ system, app: { queues } }: Member, path: Path): Promise<void> {
    const run = this.#run;
    const batch = run.several(6, () => this.#draw(path !== 'handle'));
    const jobs = batch.map(([job]) => job);
    if (path === 'transaction')
      return void (await this.transact(async (transaction) => {
        for (const { payload, options } of jobs) await queues.enqueue(Jobs, payload, { ...options, transaction });
      }));
    if (path === 'entity') return await system.entity(Sender, '').ask.submit([...jobs, this.add()]);
    const results = await Promise.all(
      jobs.map(({ payload, options }) => queues.enqueue(Jobs, payload, options).catch(codeOf)),
    );
    for (const [index, [job, expected]] of batch.entries()) {
      const result = results[index] as queue.Enqueued;
      run.expect(
        'the result of an enqueue',
        result,
        expected === CONFLICT ? CONFLICT : { id: (job.id ??= result.id), isDuplicate: expected },
      );
    }
  }

  /** Sends one job from an entity and through a handle at about the same time. Either may be the duplicate. */
  async race({ system, app }: Member): Promise<void> {
    const job = this.add({ deduplicationId: `race ${this.#run.nextId()}` });
    const sent = system.entity(Sender, '').ask.submit([job]);
    const calls = [0, 8, 16].map((delay) =>
      this.#run.world
        .sleep(delay + this.#run.choose('delay', 12))
        .then(() => app.queues.enqueue(Jobs, job.payload, job.options)),
    );
    for (const { id } of await Promise.all(calls)) this.#run.expect('the id of a duplicate', id, (job.id ??= id));
    await sent;
  }

  /** Waits until all deduplication ids have expired, and uses them again. The queue has not deleted them yet. */
  async reuseIds({ app: { queues } }: Member): Promise<void> {
    await this.#run.world.sleep(WINDOW);
    const jobs = [...this.#remembered.values()].slice(-6).map(({ options }) => this.add(options));
    const results = await Promise.all(
      [...jobs, ...jobs].map(({ payload, options }) => queues.enqueue(Jobs, payload, options)),
    );
    const expected = [false, true].flatMap((isDuplicate) =>
      jobs.map((job, index) => ({ id: (job.id ??= results[index]?.id as number), isDuplicate })),
    );
    this.#run.expect('the results with expired ids', results, expected);
    for (const job of jobs) this.#remembered.set(job.options.deduplicationId, job);
  }

  async begin({ app: { workflows } }: Member): Promise<void> {
    const run = this.#run;
    const input = `${run.nextId()}`.padEnd(run.pick('size', [0, 600]), '.');
    const kind = run.deal(`begin ${this.hasHost}`, ['named', 'unnamed', 'transaction']);
    const id = `run ${run.nextId()}`;
    if (kind === 'transaction') await this.transact((transaction) => workflows.begin(Echo, input, { id, transaction }));
    this.runs.set(
      kind === 'transaction' ? id : await workflows.begin(Echo, input, kind === 'named' ? { id } : {}),
      input,
    );
    if (kind === 'named') this.#named.push([id, input]);
  }

  /** Repeats the start of the oldest and the newest run that has an id, with another input and with its own. */
  async beginAgain({ app: { workflows } }: Member): Promise<void> {
    for (const [id, input] of new Set([...this.#named.slice(-1), ...this.#named.slice(0, 1)]))
      for (const each of ['other', input])
        this.#run.expect(
          'a repeated begin',
          await workflows.begin(Echo, each, { id }).catch(codeOf),
          each === input ? id : 'TROUPE_WORKFLOW_ID_CONFLICT',
        );
  }

  async verifyRuns({ app }: Member): Promise<void> {
    const results = await Promise.all(
      [...this.runs.keys()].map((id) => app.workflows.result(Echo, id, { timeout: 3_000 }).catch(codeOf)),
    );
    this.#run.expect('the results of the runs', results, [...this.runs.values()]);
  }

  /** Each of these calls must see all committed jobs. */
  async verifyJobs({ app: { queues } }: Member): Promise<void> {
    const [run, { jobs, dead }] = [this.#run, this];
    const call = this.hasHost ? run.deal('check', ['stats', 'messages', 'get', 'purge']) : 'stats';
    if (call === 'stats') {
      const stats = await queues.stats(Jobs.name);
      run.expect(
        'the counts',
        [stats.depth, stats.ready + stats.blocked, stats.dead],
        [jobs.length, jobs.length, dead.length],
      );
    } else if (call === 'messages') {
      const listed = await collect(queues.messages(Jobs));
      run.expect(
        'the listed jobs',
        [listed.map(({ payload }) => payload).sort(), new Set(listed.map(({ id }) => id)).size],
        [[...jobs.map(({ payload }) => payload), ...dead].sort(), listed.length],
      );
    } else if (call === 'get') {
      const job = jobs.findLast(({ id }) => id !== undefined);
      run.expect('a job', (await queues.get(Jobs, job?.id ?? 2 ** 30))?.payload, job?.payload);
    } else {
      const purged = jobs.splice(0);
      run.expect('the purged jobs', await queues.purge(Jobs), purged.length);
      for (const [id, job] of this.#remembered) if (purged.includes(job)) this.#remembered.delete(id);
    }
    if (this.hasHost)
      for (const job of this.#remembered.values()) job.admittedBy = Math.min(job.admittedBy, run.world.now);
  }

  /** Starts a consumer that removes the jobs from `left`, and checks their order and their ids. */
  consume({ app }: Member, left: Job[] = this.jobs): queue.Consumer {
    const run = this.#run;
    const concurrency = 8;
    let running = 0;
    const handle = async ({ id, payload, orderingKey }: queue.DeliveredMessage<string>): Promise<void> => {
      const index = left.findIndex((job) =>
        orderingKey ? job.options.orderingKey === orderingKey : job.payload === payload,
      );
      run.expect(
        'a delivery',
        [payload, id, ++running <= concurrency],
        [left[index]?.payload, left[index]?.id ?? id, true],
      );
      const [job] = left.splice(index, 1);
      if (job) job.id = id;
      if (job?.options.priority) await run.world.sleep(130);
      running--;
    };
    return app.queues.consume(Jobs, handle, { concurrency });
  }

  /** Waits until a consumer has emptied `left`. @param gap The longest time without a delivery. */
  async untilConsumed(gap: number, left: readonly Job[] = this.jobs): Promise<void> {
    const { world } = this.#run;
    for (let [count, end] = [left.length, world.now + gap]; left.length > 0 && world.now < end; await world.sleep(10))
      if (left.length < count) [count, end] = [left.length, world.now + gap];
    this.#run.expect(`the jobs that were not delivered within ${gap} ms`, left, []);
  }

  #newJob(options: queue.MessageOptions): Job {
    const run = this.#run;
    return {
      payload: `${run.nextId()}`.padEnd(run.pick('size', [0, 0, 600]), '.'),
      options,
      sentAt: run.world.now,
      admittedBy: Infinity,
    };
  }

  /** Returns a job, and whether it is a duplicate or in conflict. It avoids the ids whose window may be ending. */
  #draw(isCommitted: boolean): [Job, boolean | typeof CONFLICT] {
    const run = this.#run;
    const { now } = run.world;
    const deduplicationId = run.pick('id', [undefined, undefined, 'p', 'q', 'r', `s${now >> 9}`, `s${now >> 9}`]);
    const order = run.pick('ordering key', [{}, { orderingKey: 'k' }]);
    const earlier = this.#remembered.get(deduplicationId);
    if (deduplicationId && (earlier === undefined || now > earlier.admittedBy + WINDOW)) {
      const job = this.add({ ...order, deduplicationId });
      this.#remembered.set(deduplicationId, job);
      return [job, false];
    }
    if (earlier === undefined || now > earlier.sentAt + WINDOW / 3 || (isCommitted && !this.hasHost))
      return [this.add(order), false];
    if (!run.oneIn(3, 'conflict')) return [earlier, true];
    const job = this.#newJob(earlier.options);
    if (isCommitted) this.dead.push(job.payload);
    return [job, CONFLICT];
  }
}
