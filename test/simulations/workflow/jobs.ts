/** Jobs with concurrency limits and checkpoints, schedules, and batches that are large or wide. A seed runs one kind. */
import { defineWorkflow, type StepAttempt, type Workflow } from '@troupe/workflow';
import { insist, operate, type World } from './client.ts';
import { observer } from './definitions.ts';

const LIMIT = 2;
const PARTS = 2;
const LARGE = 1_100_000;
const WIDE = 1_010;

/** Notes that a run is working. A paused process can begin an attempt of a run that has finished. */
function enter(id: string, tenant: string): void {
  const { working, finished, problems } = observer();
  if (finished.has(id)) return;
  working.set(id, tenant);
  if (working.size > LIMIT || new Set(working.values()).size < working.size)
    problems.push(`these runs overlap: ${[...working.keys()]}`);
}

function leave({ ctx }: StepAttempt): true {
  observer().working.delete(ctx.key);
  observer().finished.add(ctx.key);
  return true;
}

/** The first attempt of the job `hangs` stops sending heartbeats. */
async function work({ ctx, checkpoint = 0, heartbeat, attempt }: StepAttempt): Promise<void> {
  const { checkpoints, problems, reached, deployment } = observer();
  const [first, saved] = [checkpoint as number, checkpoints.get(ctx.key) ?? 0];
  if (first < saved && !deployment.isCluster) problems.push(`${ctx.key} resumed at ${first}, but had saved ${saved}`);
  if (first > 0) reached.add('a step resumes at a checkpoint');
  for (let part = first + 1; part <= PARTS; part++) {
    await ctx.sleep(ctx.key === 'hangs' && attempt === 1 && part === PARTS ? 600_000 : 150);
    await heartbeat(part);
    checkpoints.set(ctx.key, part);
  }
}

export const Job: Workflow<string, boolean> = defineWorkflow(
  import.meta,
  'Job',
  async (flow, tenant: string) => {
    const action = (context: StepAttempt): Promise<void> => {
      enter(flow.id, tenant);
      return work(context);
    };
    await flow.step('work', action, { heartbeatTimeout: 500, retry: { attempts: 10 }, compensate: leave });
    return await flow.step('finish', leave);
  },
  { concurrency: { limit: LIMIT, key: (tenant) => tenant } },
);

/** It takes longer than the period of its schedule. */
export const Tick: Workflow<undefined, boolean> = defineWorkflow(import.meta, 'Tick', async (flow) => {
  observer().reached.add('a schedule starts a run');
  await flow.step('begin', () => enter(flow.id, 'schedule'), { compensate: leave });
  await flow.sleep(1_200);
  return await flow.step('finish', leave);
});

export const Batch: Workflow<string, boolean> = defineWorkflow(import.meta, 'Batch', async (flow, kind: string) => {
  if (kind === 'detached') return (await flow.begin('job', Job, 'a', { id: 'batch/job' })) === 'batch/job';
  if (kind === 'wide') {
    const rows = await Promise.all(Array.from({ length: WIDE }, (_, row) => flow.step(`${row}`, () => row)));
    observer().reached.add('steps wait in the history');
    return rows.every((row, at) => row === at);
  }
  const text = await flow.step('download', () => 'end'.padStart(LARGE));
  await flow.sleep(1_500);
  observer().reached.add('a result is split into items');
  return text.indexOf('end') === LARGE - 3;
});

export async function runJobs(world: World): Promise<void> {
  const kind = world.pick('jobs', ['none', 'none', 'none', 'limits', 'schedule', 'batch']);
  if (kind === 'limits') await withLimits(world);
  else if (kind === 'schedule') await onSchedule(world);
  else if (kind === 'batch') {
    const size = world.choose('batch', 8);
    const input = size === 7 ? 'wide' : size > 4 ? 'large' : 'detached';
    if (!(await operate(world, 'begin the batch', ({ workflows }) => workflows.begin(Batch, input, { id: 'batch' }))))
      return;
    world.observed.jobs.add('batch');
    if (input === 'detached') world.observed.jobs.add('batch/job');
  }
}

async function withLimits(world: World): Promise<void> {
  const { jobs, reached } = world.observed;
  for (const id of ['hangs', 'cancelled', 'third', 'fourth']) {
    const tenant = world.pick('tenant', ['a', 'b', 'c']);
    const isBegun = await operate(world, `begin ${id}`, ({ workflows }) => workflows.begin(Job, tenant, { id }));
    if (isBegun && id !== 'cancelled') jobs.add(id);
  }
  await world.sleep(world.choose('cancel after', 600));
  await operate(world, 'cancel a job', async ({ workflows }) => {
    if ((await workflows.get(Job, 'cancelled'))?.pending[0]?.kind === 'slot') reached.add('a run waits for a slot');
    await workflows.cancel(Job, 'cancelled');
  });
}

async function onSchedule(world: World): Promise<void> {
  const schedule = { cron: '* * * * * *', overlap: world.pick('overlap', ['skip', 'queue', 'replace'] as const) };
  await insist(world, 'schedule', ({ workflows }) => workflows.schedule(Tick, 'tick', schedule));
  await world.sleep(3_000);
  await insist(world, 'unschedule', ({ workflows }) => workflows.unschedule(Tick, 'tick'));
}
