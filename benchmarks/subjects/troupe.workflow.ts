/** Troupe's workflows on the main thread, on a directory or on PostgreSQL. */
import { createSystem } from 'troupe';
import { defineWorkflow, type StartOptions, start } from 'troupe/workflow';
import type { Bench } from '../harness/outcome.ts';
import { startPostgres } from '../peers/postgres/server.ts';
import { scratch } from '../workloads/storage.ts';
import { POLLING_RUNS, STEPS, threeSteps } from '../workloads/workflow.ts';
import type { Prepare } from './subject.ts';

const ThreeSteps = defineWorkflow(import.meta, 'ThreeSteps', async (flow, input: number) => {
  let value = input;
  for (const name of STEPS) value = await flow.step(name, async () => value + 1);
  return value;
});

const SLEEP = 1_500;
let onStep = (): void => {};

const Poll = defineWorkflow(import.meta, 'Poll', async (flow, entries: number) => {
  for (let page = 0; page < entries / 100; page++)
    await Promise.all(Array.from({ length: 100 }, (_, row) => flow.step(`row ${page}.${row}`, () => row)));
  for (let poll = 0; ; poll++) {
    await flow.step(`poll ${poll}`, () => onStep());
    await flow.sleep((await flow.waitFor<number>('next')) - flow.now());
  }
});

export const shortWorkflow: Readonly<Record<string, Prepare>> = { 'poll-5000': () => polling(100) };

export const workflow: Readonly<Record<string, Prepare>> = {
  'three-steps-64': () => {
    const { folder: directory, remove } = scratch();
    return bench({ directory }, remove);
  },
  'poll-5000': () => polling(5_000),
};

export const postgresWorkflow: Readonly<Record<string, Prepare>> = {
  'three-steps-64': async () => {
    const { url, close } = await startPostgres();
    return await bench({ postgres: { connectionString: url } }, close);
  },
};

async function bench(storage: StartOptions['storage'], cleanUp: () => unknown): Promise<Bench> {
  const system = await createSystem({ logLevel: 'error' });
  const workflows = await start(system, { workflows: [ThreeSteps], storage });
  return threeSteps(
    (id, input) => workflows.run(ThreeSteps, input, { id }),
    async () => {
      await system[Symbol.asyncDispose]();
      await cleanUp();
    },
  );
}

async function polling(entries: number): Promise<Bench> {
  const { folder: directory, remove } = scratch();
  const system = await createSystem({ logLevel: 'error' });
  const workflows = await start(system, { workflows: [Poll], storage: { directory } });
  let steps = 0;
  /** Makes a call for each run, and waits until each has taken a step. */
  async function round(call: (id: string) => Promise<unknown>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    onStep = () => ++steps % POLLING_RUNS === 0 && resolve();
    await Promise.all([promise, ...Array.from({ length: POLLING_RUNS }, (_, run) => call(`run-${run}`))]);
  }
  await round((id) => workflows.begin(Poll, entries, { id }));
  return {
    async run(count) {
      const before = steps;
      let [sent, milliseconds] = [0, 0];
      for (; sent < count; sent += POLLING_RUNS) {
        const [dueAt, from] = [Date.now() + SLEEP, performance.now() + SLEEP];
        await round((id) => workflows.send(Poll, id, 'next', dueAt));
        milliseconds += performance.now() - from;
      }
      return { sent, handled: steps - before, milliseconds };
    },
    async close() {
      await system[Symbol.asyncDispose]();
      await remove();
    },
  };
}
