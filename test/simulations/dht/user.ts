/** An actor that runs the model's code, so that its calls have another node and session. */
import { type Context, defineActor, type System } from '@troupe/actors';
import type { Run } from '../model/run.ts';
import { currentRun } from '../model/simulation.ts';

type Task = (ctx: Context) => Promise<unknown>;

/** Functions cannot be sent, but simulated threads share their memory. */
const tasks = new WeakMap<Run, Task[]>();

export const DhtUser = defineActor(import.meta, 'DhtUser', {
  init: () => ({}),
  on: { run: (_state, index: number, ctx) => tasks.get(currentRun())?.[index]?.(ctx) },
});

/** Spawns an actor, and returns a function that runs a task in it. */
export async function spawnUser(
  run: Run,
  system: System,
  node: string,
): Promise<AsyncDisposable & ((task: Task) => Promise<unknown>)> {
  const all = tasks.get(run) ?? [];
  tasks.set(run, all);
  const user = await system.spawn(DhtUser, undefined, { node });
  return Object.assign((task: Task) => user.ask.run(all.push(task) - 1), {
    [Symbol.asyncDispose]: () => system.stop(user),
  });
}
