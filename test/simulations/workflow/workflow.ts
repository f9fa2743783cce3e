/**
 * Simulates workflows with the code and the stores that ship. Orders with parallel steps, a race, an event, a sleep, a child
 * and compensations run while processes are killed, stopped and paused, threads crash, disks fail, and a step is added.
 * Beside them run a tally of events, and jobs with limits, schedules or large results. A restart can change the rules of new runs.
 */

import { currentProcess } from '@troupe/actors/host';
import { startEntities } from '@troupe/entity';
import { nats } from '@troupe/nats';
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, NO_BROKER_FAULTS, type ProcessSimulation, type SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { type RunInfo, start } from '@troupe/workflow';
import { WorkflowNode } from '../../../packages/applications/workflow/src/run/workflow-node.ts';
import type { RunRules } from '../../../packages/applications/workflow/src/run-rules.ts';
import { type Application, insist, operate, type World } from './client.ts';
import { Cart, Order, observers, Parcel, type Plan } from './definitions.ts';
import { Digest, sendNotes } from './digest.ts';
import { Batch, Job, runJobs, Tick } from './jobs.ts';
import { DEPLOYMENTS, type Known, Observer } from './observer.ts';
import { PROPERTIES } from './properties.ts';
import { count, Tally } from './tally.ts';

const SAFETY_TICKS = 5_000;
/** Covers the longest backoff of a reminder or a message. */
const SETTLE_TICKS = 120_000;
const POLL_TICKS = 2_000;
const CLUSTER = { servers: '127.0.0.1:4222', name: 'workflow', peerTimeout: 1_000, evictAfter: 1_500 } as const;
const CONDITIONS = [
  ...DEPLOYMENTS.map(({ name }) => name),
  ...['completed', 'failed', 'cancelled'].map((status) => `a run is ${status}`),
  'an attempt is repeated',
  'a start is repeated',
  'an event arrives early',
  'old and new runs share the function',
  'a parked run is fixed and retried',
  'a run continues as new',
  'a run is deleted',
  'the rules change',
  'a run waits for a slot',
  'a step resumes at a checkpoint',
  'a schedule starts a run',
  'a result is split into items',
  'steps wait in the history',
  'the index by status is read',
];

/** The start-up code of each process. */
export async function main({ name, incarnation, observed }: SimulatedProcess<Observer>): Promise<Application> {
  const { deployment, workers, sharedStore, rules } = observed;
  const position = (incarnation + (name === 'a' ? 1 : 0)) % rules.length;
  if (incarnation > 1 && rules.length > 1) observed.reached.add('the rules change');
  observers.set(currentProcess()?.launcher as object, observed);
  const system = await createSystem({
    nodes: workers === 0 ? 'inline' : workers,
    ...(deployment.isCluster && { cluster: nats({ ...CLUSTER, process: name }) }),
  });
  system.kernel.use(WorkflowNode).rulesForNewRun = rules[position] as RunRules;
  const storage = deployment.isCluster ? sharedStore : { directory: 'workflows' };
  const workflows = await start(system, { workflows: [Order, Parcel, Tally, Digest, Job, Tick, Batch], storage });
  if (deployment.hasEntities) await startEntities(system, { entities: [Cart], storage: { directory: 'entities' } });
  return { system, workflows };
}

const simulation: ProcessSimulation<Record<string, Application>, Observer> = defineProcessSimulation<
  Record<string, Application>,
  Observer
>({
  name: 'workflow',
  variesThresholds: true,
  nodeApis: 'reject',
  observed: (choose) => new Observer(choose),
  processes: { a: main, b: main },
  faults: {
    processes: { gapMax: 2_000, lengthMax: 1_000 },
    network: { partitions: false, slowMax: 0 },
    broker: NO_BROKER_FAULTS,
    disk: { failurePerMille: 20, full: true },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 2 * SETTLE_TICKS,
  shownActors: [],
  async run(world) {
    const { observed } = world;
    if (!observed.deployment.isCluster) world.kill('b');
    await world.whenUp('a');
    const upgrade = world.sleep(world.choose('upgrade after', 1_500)).then(() => (observed.isUpgraded = true));
    const healed = world.sleep(Math.max(0, SAFETY_TICKS - world.now)).then(() => world.heal());
    await Promise.all([
      upgrade,
      healed,
      count(world),
      sendNotes(world),
      runJobs(world),
      ...['first', 'second'].map((id) => order(world, id)),
    ]);
    observed.isFixed = true;
    await settle(world);
  },
  always: {
    'a process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return (
        exit?.reason !== 'failed' || isTroupeError(exit.error) || `'${exit.process}' failed: ${String(exit.error)}`
      );
    },
  },
  finally: PROPERTIES,
  sometimes: {
    ...Object.fromEntries(CONDITIONS.map((name) => [name, ({ observed }) => observed.reached.has(name)])),
    'a process stops gracefully': ({ exits }) => exits.at(-1)?.reason === 'stopped',
    'a process loses power': ({ exits }) => exits.at(-1)?.reason === 'power-loss',
  },
});

/** Starts an order, and may approve, repeat or cancel it. */
async function order(world: World, id: string): Promise<void> {
  const { observed } = world;
  const plan: Plan = {
    delays: [world.choose('left', 600), world.choose('right', 600)],
    trouble: world.pick('trouble', ['none', 'none', 'flaky', 'hangs', 'broken', 'rejected']),
    hasChild: world.choose('child', 3) === 1,
    bug: world.pick('bug', ['none', 'none', 'none', 'none', 'function', 'step']),
  };
  const known: Known = { plan, isBegun: false, isCancelled: false, isApprovedEarly: false };
  const begin = (): Promise<boolean> =>
    operate(world, `begin ${id}`, ({ workflows }) => workflows.begin(Order, plan, { id }));
  observed.orders.set(id, known);
  await world.sleep(world.choose('begin after', 1_000));
  if (observed.deployment.hasEntities) {
    const checkOut = { id, plan, fails: world.choose('rolls back', 4) === 1 };
    known.isBegun = await operate(world, `check out ${id}`, ({ system }) =>
      system.entity(Cart, '').ask.checkOut(checkOut),
    );
  } else known.isBegun = (await begin()) || (await world.sleep(1_000).then(begin));
  await world.sleep(world.pick('approve after', [0, 0, 1_500, 3_500]));
  const isApproved = await operate(world, `approve ${id}`, ({ workflows }) =>
    workflows.send(Order, id, 'approval', 'yes'),
  );
  known.isApprovedEarly = isApproved && !observed.namesOf(id).includes('pick');
  if (known.isApprovedEarly) observed.reached.add('an event arrives early');
  if (plan.bug !== 'none') {
    await world.sleep(1_000);
    observed.isFixed = true;
    await operate(world, `retry ${id}`, async ({ workflows }) => {
      if (await workflows.retry(Order, id)) observed.reached.add('a parked run is fixed and retried');
    });
  }
  const then = world.pick('then', ['nothing', 'nothing', 'repeat', 'cancel']);
  if (then === 'nothing' || !known.isBegun) return;
  await world.sleep(world.choose('pause', 2_000));
  if (then === 'cancel')
    known.isCancelled = await operate(world, `cancel ${id}`, ({ workflows }) => workflows.cancel(Order, id));
  else if (await begin()) observed.reached.add('a start is repeated');
}

/** Waits until all runs have ended. It only lists them, because a call would wake a run that the service has forgotten. */
async function settle(world: World): Promise<void> {
  const { observed } = world;
  if (observed.deployment.hasEntities)
    observed.cart = await insist(world, 'read the cart', ({ system }) => system.entity(Cart, '').ask.ids());
  let runs: RunInfo[];
  const isOver = (): boolean =>
    observed.unmailed.size === 0 &&
    runs.every(({ endedAt }) => endedAt !== undefined) &&
    [...(observed.cart ?? []), ...observed.jobs].every((id) => runs.some((run) => run.id === id));
  const end = world.now + SETTLE_TICKS;
  do {
    await world.sleep(POLL_TICKS);
    runs = await insist(world, 'list', ({ workflows }) => workflows.list());
    // Random crashes can look like those of a faulty step.
    for (const { workflow, id, error } of runs)
      if (error?.code === 'TROUPE_WORKFLOW_STEP_CRASHED' || error?.name === 'SyntaxError')
        await insist(world, `retry ${id}`, ({ workflows }) => workflows.retry(workflow, id));
  } while (world.now < end && !isOver());
  const get = (run: RunInfo): Promise<RunInfo | undefined> =>
    insist(world, `get ${run.id}`, ({ workflows }) => workflows.get(run.workflow, run.id));
  observed.runs = (await Promise.all(runs.map((run) => (run.status === 'completed' ? get(run) : run)))) as RunInfo[];
  for (const { status } of runs) observed.reached.add(`a run is ${status}`);
  if (runs.some(({ generation }) => generation)) observed.reached.add('a run continues as new');
  if (isOver() && world.choose('reads the index', 4) === 1) await checkIndex(world);
  const completed = runs.filter(({ workflow, status }) => workflow === 'Order' && status === 'completed');
  if (new Set(completed.map(({ id }) => observed.namesOf(id).includes('audit'))).size === 2)
    observed.reached.add('old and new runs share the function');
}

async function checkIndex(world: World): Promise<void> {
  const { runs, problems, reached } = world.observed;
  const list = (): Promise<RunInfo[]> =>
    insist(world, 'list by status', ({ workflows }) => workflows.list({ workflow: Order, status: 'completed' }));
  // The first call starts the pass after which the index is used.
  await list();
  await world.sleep(500);
  const expected = runs.filter(({ workflow, status }) => workflow === 'Order' && status === 'completed');
  if ((await list()).length < expected.length) problems.push('the index lacks a completed run');
  reached.add('the index by status is read');
}

/** The simulation of workflows that `troupe sim workflow` runs. */
export default simulation;
