/** The producers of the simulation. */
import { isTroupeError } from '@troupe/protocol';
import type { ProcessWorld } from '@troupe/sim';
import { type Application, type Behavior, Events, type Job, Jobs, Ledger, optionsOf } from './application.ts';
import type { Run } from './run.ts';

export type World = ProcessWorld<{ a: Application }, Run>;

const ENQUEUE_TIMEOUT = 1_000;
const BEHAVIORS: readonly Behavior[] = [
  ...Array.from({ length: 22 }, () => 'quick' as const),
  ...(['slow', 'slow', 'slow', 'flaky', 'flaky', 'postponing', 'rejected', 'rejected', 'failing', 'stuck'] as const),
];
const NO_EFFECT = ['overloaded', 'timeout'];

export function newJob(world: World, fixed: Partial<Job> = {}): Job {
  const number = ++world.observed.lastNumber;
  return {
    number,
    behavior: number === 2 && world.choose('fatal', 2) === 1 ? 'fatal' : world.pick('behavior', BEHAVIORS),
    delay: world.pick('delay', [0, 0, 0, 0, 0, 300]),
    key: world.pick('ordering key', [undefined, undefined, undefined, undefined, 'k', 'k', 'l']),
    priority: world.observed.hasPriorities ? world.pick('priority', [0, 0, -2, -1, 1]) : 0,
    padding: number % 8 === 0 ? 'x'.repeat(600) : '',
    ...fixed,
  };
}

/** Repeats concurrent jobs until each is acknowledged, or is rejected without any effect. */
export async function send(world: World, jobs: readonly Job[]): Promise<void> {
  const { observed } = world;
  const mayBeStored = new Set<Job>();
  const isSettled = (job: Job, result: PromiseSettledResult<number | undefined>): boolean => {
    if (result.status === 'fulfilled') {
      observed.acknowledged.set(job.number, result.value);
      world.completed();
      return true;
    }
    const { code, kind } = expected(result.reason);
    observed.reached.add(code);
    if (!mayBeStored.has(job) && observed.target === 'queue' && NO_EFFECT.includes(kind))
      observed.rejected.add(job.number);
    else if (code !== 'TROUPE_SIM_NOT_DELIVERED') mayBeStored.add(job);
    return observed.rejected.has(job.number);
  };
  for (let left = jobs; ; await world.sleep(200)) {
    await world.whenUp('a');
    const batch = left;
    const label = `send the jobs ${batch.map(({ number }) => number)}`;
    const results = await world
      .call('a', (application) => Promise.allSettled(batch.map((job) => submit(observed, application, job))), { label })
      .catch((reason: unknown) => batch.map(() => ({ status: 'rejected', reason }) as const));
    left = batch.filter((job, index) => !isSettled(job, results[index] as (typeof results)[number]));
    if (left.length === 0) return;
  }
}

/** Sends one job once. Returns its id, unless an entity publishes it. */
export async function submit(run: Run, { system, queues }: Application, job: Job): Promise<number | undefined> {
  if (run.target === 'entity') return void (await system.entity(Ledger, 'l').ask.record(job));
  const options = { ...optionsOf(job), timeout: ENQUEUE_TIMEOUT };
  const { id, isDuplicate } = await (run.target === 'queue'
    ? queues.enqueue(Jobs, job, options)
    : queues.publish(Events, job, options));
  if (isDuplicate) run.reached.add('a duplicate is recognized');
  return id;
}

/** Repeats a request until it succeeds. */
export async function insist<T>(
  world: World,
  label: string,
  request: (application: Application) => Promise<T>,
): Promise<T> {
  for (; ; await world.sleep(200)) {
    await world.whenUp('a');
    const result = await world.call('a', request, { label }).then((value) => ({ value }), expected);
    if ('value' in result) return result.value;
  }
}

/** @throws an error that no valid request should cause */
function expected(error: unknown): { readonly code: string; readonly kind: string } {
  if (!isTroupeError(error) || (error.kind === 'invalid' && !error.code.startsWith('TROUPE_SIM_'))) throw error;
  return error;
}
