/**
 * Simulates workflows whose functions are drawn from the seed: nested steps, sleeps, waits, children, races and
 * generations, with errors and compensations. Clients send events, read the progress and cancel, while processes,
 * threads and disks fail.
 */
import { currentProcess } from '@troupe/actors/host';
import { nats } from '@troupe/nats';
import { isTroupeError } from '@troupe/protocol';
import type { ProcessWorld, SimulatedProcess } from '@troupe/sim';
import { callAndCrash } from '@troupe/sim/internal';
import { createSystem } from '@troupe/threads';
import { type RunInfo, start, type Workflows } from '@troupe/workflow';
import { withLogCheck } from '../log-watch.ts';
import { type Program, ProgramGenerator } from './generate.ts';
import { Interpreter, inputOf, observers } from './interpreter.ts';
import { Observer } from './observer.ts';

type World = ProcessWorld<Record<string, Workflows>, Observer>;

const SAFETY_TICKS = 2_500;
/** Covers the longest backoff of a reminder or a message. */
const SETTLE_TICKS = 120_000;
const POLL_TICKS = 1_000;
const READS = 6;
const ENDINGS = [undefined, undefined, undefined, undefined, 'cancel', 'cancel', 'terminate'] as const;
const CLUSTER = { servers: 'broker:4222', name: 'programs', peerTimeout: 1_000, evictAfter: 1_500 } as const;
const CONDITIONS = [
  'an attempt is repeated',
  ...['completed', 'failed', 'cancelled'].map((status) => `a run is ${status}`),
];

async function main(process: SimulatedProcess<Observer>): Promise<Workflows> {
  const { sharedStore, workers } = process.observed;
  observers.set(currentProcess()?.launcher as object, process.observed);
  const system = await createSystem({
    nodes: workers === 0 ? 'inline' : workers,
    ...(sharedStore !== undefined && { cluster: nats({ ...CLUSTER, process: process.name }) }),
  });
  return await start(system, { workflows: [Interpreter], storage: sharedStore ?? { directory: 'data' } });
}

/** Repeats a request until it is answered. Resolves with undefined if its run does not exist or has ended. */
async function insist<T>(
  world: World,
  label: string,
  request: (workflows: Workflows) => Promise<T>,
): Promise<T | undefined> {
  for (; ; await world.sleep(200)) {
    const process = world.pick('process', world.processes);
    const victims = !world.isHealed && world.choose('crash on reply', 20) === 1 ? [process] : [];
    try {
      const value = await callAndCrash(world, process, request, { label, timeout: 3_000, victims });
      world.completed();
      return value;
    } catch (error) {
      if (!isTroupeError(error)) throw error;
      if (/WORKFLOW_(NOT_FOUND|FINISHED)$/.test(error.code)) return undefined;
      if (error.kind === 'invalid' && !error.code.startsWith('TROUPE_SIM_')) throw error;
    }
  }
}

async function scenario(world: World): Promise<void> {
  const generator = new ProgramGenerator(world.choose);
  const program = generator.program();
  const { name: id } = program;
  const later = (act: () => Promise<unknown>): Promise<unknown> =>
    world.sleep(world.choose('client pause', SAFETY_TICKS)).then(act);
  await insist(world, 'begin', (workflows) => workflows.begin(Interpreter, inputOf(program), { id }));
  const ending = world.pick('ending', ENDINGS);
  const send = (run: string, event: string): Promise<unknown> =>
    insist(world, `send ${event}`, (workflows) => workflows.send(Interpreter, run, event, event, { requestId: event }));
  await Promise.all([
    ending && later(() => insist(world, ending, (workflows) => workflows[ending](Interpreter, id))),
    ...generator.waits.map(([run, event]) => later(() => send(run, event))),
    ...Array.from({ length: READS }, () => later(() => read(world, id))),
  ]);
  const runs = await settle(world);
  const { observed } = world;
  observed.expect(
    'the first run',
    runs.some((run) => run.id === id),
    [true],
  );
  for (const run of runs) {
    const { fails } = generator.programs.get(run.id) as Program;
    const others =
      run.id !== id ? ['cancelled', 'terminated'] : [ending === 'cancel' ? 'cancelled' : ending && 'terminated'];
    observed.expect(`${run.id} (${run.error?.message})`, run.status, [fails ? 'failed' : 'completed', ...others]);
    observed.reached.add(`a run is ${run.status}`);
    // A terminated run may have begun to compensate.
    if (run.status !== 'terminated') observed.checkCompensations(run);
    await read(world, run.id);
  }
}

async function read(world: World, id: string): Promise<void> {
  const { observed } = world;
  const run = await insist(world, `get ${id}`, (workflows) => workflows.get<string[]>(Interpreter, id));
  for (const trace of [run?.progress, run?.output]) if (Array.isArray(trace)) observed.onTrace(id, trace);
  const history = await insist(world, `history of ${id}`, (workflows) => workflows.history(Interpreter, id));
  const steps = history?.filter(({ kind }) => kind === 'step') ?? [];
  observed.expect(`the number of steps of ${id}`, new Set(steps.map(({ name }) => name)).size, [steps.length]);
  for (const { name, status, value } of steps)
    observed.expect(`the history of ${name}`, value, [status === 'completed' ? name : undefined]);
}

/** Waits until all runs have ended. It only lists them, because a call would wake a run that the service has forgotten. */
async function settle(world: World): Promise<RunInfo[]> {
  const list = async (): Promise<RunInfo[]> => (await insist(world, 'list', (workflows) => workflows.list())) ?? [];
  world.heal();
  for (const end = world.now + SETTLE_TICKS; ; await world.sleep(POLL_TICKS)) {
    const runs = await list();
    if (runs.every(({ endedAt }) => endedAt !== undefined) || world.now > end) return runs;
    // Random crashes can look like those of a faulty step.
    for (const { id, error } of runs)
      if (error?.code === 'TROUPE_WORKFLOW_STEP_CRASHED')
        await insist(world, `retry ${id}`, (workflows) => workflows.retry(Interpreter, id));
  }
}

/** The simulation that `troupe sim workflow:programs` runs. */
export default withLogCheck<Record<string, Workflows>, Observer>({
  name: 'workflow:programs',
  nodeApis: 'reject',
  variesThresholds: true,
  observed: (choose) => new Observer(choose),
  processes: { a: main, b: main },
  shape: ({ sharedStore }) => (sharedStore === undefined ? ['a'] : ['a', 'b']),
  faults: { processes: { gapMax: 900, lengthMax: 400 }, disk: { failurePerMille: 20, full: true } },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 2 * SETTLE_TICKS,
  shownActors: [],
  run: scenario,
  always: {
    'a process fails only with a typed error': ({ exits }) => {
      const exit = exits.at(-1);
      return exit?.reason !== 'failed' || isTroupeError(exit.error) || String(exit.error);
    },
    'a run behaves as its function would without faults': ({ observed }) => observed.problems[0] ?? true,
  },
  sometimes: Object.fromEntries(CONDITIONS.map((name) => [name, ({ observed }) => observed.reached.has(name)])),
});
