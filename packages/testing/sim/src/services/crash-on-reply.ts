/**
 * Checks that every value that a client has seen survives a crash at that moment. A random crash seldom falls between a
 * reply and the end of a save. The simulation's own properties then find what was lost.
 */
import type { ProcessCallOptions, ProcessWorld } from '../processes/process-simulation.ts';

/** Like `world.call`, but the processes in `victims` that are up lose power as soon as the request has its result. */
export async function callAndCrash<A, O, R>(
  world: ProcessWorld<Record<string, A>, O>,
  process: string,
  request: (application: A) => Promise<R>,
  { victims, ...options }: ProcessCallOptions & { readonly victims: readonly string[] },
): Promise<R> {
  let seen: { readonly value: R; readonly killed: readonly string[] } | undefined;
  let isWaiting = true;
  const crashing = async (application: A): Promise<R> => {
    const value = await request(application);
    if (!isWaiting || world.isHealed) return value;
    seen = { value, killed: victims.filter((name) => world.status(name) === 'up') };
    for (const name of seen.killed) world.kill(name, { powerLoss: true });
    return value;
  };
  try {
    return await world.call(process, crashing, options);
  } catch (error) {
    if (seen === undefined) throw error;
    return seen.value;
  } finally {
    isWaiting = false;
    for (const name of seen?.killed ?? []) void world.start(name);
  }
}
