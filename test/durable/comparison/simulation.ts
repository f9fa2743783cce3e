/**
 * Checks that a durable program gives the same result in every deployment. Each seed generates a program, and runs it
 * in one process in memory. That result is the oracle for a second run, on a directory or on PostgreSQL, whose workers
 * are stopped or killed. Run it with `npx troupe sim test/durable/comparison/simulation.ts`.
 */
import { defineProcessSimulation, type ProcessMain, type ProcessWorld, simulatedPostgres } from 'troupe/sim';
import { type Application, type Lines, PARTS, type Settings, startApplication } from './application.ts';
import { Client, type Result } from './client.ts';
import { type Deployment, drawDeployment, LATE_WORKER, operate } from './deployment.ts';
import { generateProgram, type Program } from './program.ts';

interface Run {
  readonly deployment: Deployment;
  readonly program: Program;
  readonly oracle: Settings;
  differences: string[];
}

type World = ProcessWorld<Record<string, Application>, Run>;

/** Longer than all tasks of a program together, and than the recovery from a kill. */
const SETTLE_TICKS = 120_000;
const POLL_TICKS = 2_000;

const main: ProcessMain<Application, Run> = (process) =>
  startApplication(process, process.observed.deployment.processes[process.name] ?? process.observed.oracle);

/** After a kill, a task may have its effect again, but not after the next task of its line. */
function effectsOf(effects: Lines, mayRepeat: boolean): Result {
  const counted = (ids: number[]): number[] => ids.filter((id, index) => !mayRepeat || id !== ids[index - 1]);
  return new Map(Object.entries(effects).map(([line, ids]) => [`effects of ${line}`, JSON.stringify(counted(ids))]));
}

function differences(expected: Result, actual: Result): string[] {
  return [...new Set([...expected.keys(), ...actual.keys()])]
    .filter((name) => expected.get(name) !== actual.get(name))
    .map((name) => `${name}: ${expected.get(name)} in memory, but ${actual.get(name)} when deployed`);
}

async function runInMemory(world: World): Promise<Result> {
  const { oracle, program } = world.observed;
  const client = new Client(world, 'oracle', oracle, program);
  await world.whenUp('oracle');
  await client.schedule();
  await client.run();
  await world.sleep(SETTLE_TICKS);
  const result = await client.read();
  world.kill('oracle');
  for (const id of program.runs.keys())
    if (!result.get(`run ${id}`)?.startsWith('[')) throw new Error(`Run ${id} has not completed in memory.`);
  return result;
}

async function compare(world: World): Promise<void> {
  const run = world.observed;
  const { deployment, program, oracle } = run;
  const { processes, kills } = deployment;
  const names = Object.keys(processes);
  for (const name of names) world.kill(name);
  world.heal();
  const expected = await runInMemory(world);

  const client = new Client(world, 'web', processes.web, program);
  await Promise.all(names.filter((name) => name !== LATE_WORKER).map((name) => world.start(name)));
  await world.sleep(POLL_TICKS);
  await client.schedule();
  await Promise.all([client.run(), operate(world, deployment, client)]);

  // A read activates entities and runs, so the work must first finish without one.
  const inEffects = (): string[] =>
    differences(effectsOf(oracle.effects, false), effectsOf(processes.web.effects, kills));
  const count = ({ effects }: Settings): number => new Set(Object.values(effects).flat()).size;
  const end = world.now + SETTLE_TICKS;
  while (count(processes.web) < count(oracle) && world.now < end) await world.sleep(POLL_TICKS);
  for (let ticks = POLL_TICKS; (run.differences = inEffects()).length === 0; ticks *= 2) {
    run.differences = [...differences(expected, await client.read()), ...inEffects()];
    if (run.differences.length === 0 || world.now > end) return;
    await world.sleep(ticks);
  }
}

function describe({ processes, events, kills }: Deployment): string {
  const hosts = Object.values(processes).filter(({ role }) => role === 'host');
  return `${processes.web.store} with ${hosts.map(({ parts }) => `[${parts}]`)}; ${events.join('; ')}; ${kills ? 'kills' : 'graceful stops'}`;
}

export default defineProcessSimulation<Record<string, Application>, Run>({
  name: 'durable-comparison',
  nodeApis: 'simulate',
  faults: false,
  shownActors: [],
  livenessTicks: 3 * 86_400_000,
  observed: (choose) => {
    const deployment = drawDeployment(choose);
    return {
      deployment,
      program: generateProgram(choose, deployment.processes.web.threads > 0, deployment.kills),
      oracle: { store: 'memory', role: 'host', parts: PARTS, threads: 0, effects: {} },
      differences: [],
    };
  },
  processes: { oracle: main, web: main, w0: main, w1: main, w2: main, db: (await simulatedPostgres()) as never },
  shape: ({ deployment: { processes } }) => [
    'oracle',
    ...Object.keys(processes),
    ...(processes.web.store === 'postgres' ? ['db'] : []),
  ],
  run: compare,
  always: {
    'no process fails': ({ exits }) => exits.find(({ reason }) => reason === 'failed')?.error?.toString() ?? true,
  },
  finally: {
    'the deployed program has the result that it has in memory': ({ observed }) =>
      observed.differences.length === 0 ||
      [describe(observed.deployment), ...observed.differences.slice(0, 4)].join('\n'),
  },
  sometimes: {
    'the store is a directory': ({ observed }) => observed.deployment.processes.web.store === 'directory',
    'the store is PostgreSQL': ({ observed }) => observed.deployment.processes.web.store === 'postgres',
    'a process stops gracefully': ({ exits }) => exits.some(({ reason }) => reason === 'stopped'),
    'a process loses power': ({ exits }) => exits.some(({ reason }) => reason === 'power-loss'),
    'a day passes': ({ now }) => now > 86_400_000,
  },
});
