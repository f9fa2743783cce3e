/** Workflows on simulated threads and disks. */
import { createSystem } from 'troupe';
import { openEntityStore } from 'troupe/entity';
import { nats } from 'troupe/nats';
import { defineProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { defineWorkflow, start } from 'troupe/workflow';
import { beforeEach, expect, it } from 'vitest';

let isFixed = false;

const Work = defineWorkflow(import.meta, 'Work', (flow, isPoison: boolean) =>
  flow.step('work', async ({ ctx, attempt }) => {
    await ctx.sleep(isPoison ? 100 : 15_000);
    if (isPoison && !isFixed) process.exit(1);
    return attempt;
  }),
);

const Child = defineWorkflow(import.meta, 'Child', async () => 7);
const Parent = defineWorkflow(import.meta, 'Parent', async (flow) => {
  const value = await flow.child('child', Child, undefined);
  if (!isFixed) process.exit(1);
  return value;
});

beforeEach(() => {
  isFixed = false;
});

async function main() {
  const system = await createSystem({ nodes: 1 });
  return await start(system, { workflows: [Work, Parent, Child], storage: { directory: 'data' } });
}

it('parks the step that ends its thread, and completes the steps beside it', { timeout: 60_000 }, async () => {
  const ids = ['a', 'b', 'poison', 'x', 'y'];
  const outcomes: unknown[] = [];
  const simulation = defineProcessSimulation({
    name: 'poison',
    processes: { a: main },
    faults: false,
    safetyTicks: 600_000,
    async run(world) {
      await world.whenUp('a');
      const run = (id: string) =>
        world.call(
          'a',
          (workflows) => workflows.run(Work, id === 'poison', { id }).catch((error) => error.cause?.code),
          { timeout: 500_000 },
        );
      outcomes.push(...(await Promise.all(ids.map(run))));
      isFixed = true;
      await world.call('a', (workflows) => workflows.retry(Work, 'poison'));
      outcomes.push(await run('poison'));
    },
  });
  const { violation, exits } = await runProcesses(simulation, new RandomChooser(1));
  expect([violation, exits]).toEqual([undefined, []]);
  expect(outcomes).toEqual([1, 1, 'TROUPE_WORKFLOW_STEP_CRASHED', 1, 1, 1]);
});

it('parks a function that ends its thread when it gets the result of a child', { timeout: 60_000 }, async () => {
  const outcomes: unknown[] = [];
  const simulation = defineProcessSimulation({
    name: 'poison',
    processes: { a: main },
    faults: false,
    safetyTicks: 600_000,
    async run(world) {
      await world.whenUp('a');
      await world.call('a', (workflows) => workflows.begin(Parent, undefined, { id: 'r' }));
      const result = () =>
        world.call('a', (workflows) => workflows.result(Parent, 'r').catch((error) => error.cause?.code), {
          timeout: 500_000,
        });
      outcomes.push(await result());
      isFixed = true;
      await world.call('a', (workflows) => workflows.retry(Parent, 'r'));
      outcomes.push(await result());
    },
  });
  const { violation, exits } = await runProcesses(simulation, new RandomChooser(1));
  expect([violation, exits, outcomes]).toEqual([undefined, [], ['TROUPE_WORKFLOW_STEP_CRASHED', 7]]);
});

it('starts no suspect while its process waits for other steps to stop', { timeout: 60_000 }, async () => {
  const starts: string[] = [];
  const storage = { ...(await openEntityStore(undefined as never, 'memory')), storeId: 'custom' };
  const Slow = defineWorkflow(import.meta, 'Slow', (flow) =>
    flow.step('work', ({ ctx }) => starts.push(flow.id) && ctx.sleep(20_000)),
  );
  const simulation = defineProcessSimulation({
    name: 'stop',
    processes: {
      async a() {
        const cluster = nats({ servers: 'broker:4222', name: 'stop', process: 'a' });
        const system = await createSystem({ nodes: 'inline', cluster });
        return await start(system, { workflows: [Slow], storage });
      },
    },
    faults: false,
    safetyTicks: 600_000,
    async run(world) {
      await world.whenUp('a');
      await world.call('a', (workflows) => workflows.begin(Slow, undefined, { id: 'suspect' }));
      for (let crashes = 0; crashes < 2; crashes++) {
        await world.sleep(1_000);
        world.kill('a');
        await world.sleep(30_000);
        await world.start('a');
      }
      await world.call('a', (workflows) => workflows.begin(Slow, undefined, { id: 'other' }));
      await world.sleep(2_000);
      await world.stop('a');
    },
  });
  const { violation } = await runProcesses(simulation, new RandomChooser(1));
  expect([violation, starts]).toEqual([undefined, ['suspect', 'suspect', 'other']]);
});
