import { type ProcessRunOutcome, type ProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { expect } from 'vitest';

type Definition<P> = ProcessSimulation<P>;
type Options<P> = Partial<Definition<NoInfer<P>>> & { readonly seed?: number };

/** Runs a scenario once its processes are up, by default without random faults. */
export function attempt<P>(
  processes: Definition<P>['processes'],
  scenario: Definition<P>['run'],
  { seed = 1, ...more }: Options<P> = {},
): Promise<ProcessRunOutcome> {
  const run: typeof scenario = async (world) => {
    await Promise.all(world.processes.map(world.whenUp));
    await scenario(world);
  };
  return runProcesses<P, undefined>({ name: 'node', processes, faults: false, run, ...more }, new RandomChooser(seed));
}

/** Like `attempt`, but expects the run to pass. */
export const passes: typeof attempt = async (...args) => {
  const outcome = await attempt(...args);
  expect(outcome.violation?.message).toBeUndefined();
  return outcome;
};

/** Returns the result of code that runs in a simulated process. */
export async function resultOf<T>(code: () => T | Promise<T>, seed = 1): Promise<T> {
  const results: T[] = [];
  await passes({ a() {} }, async (world) => void results.push(await world.call('a', code)), { seed });
  return results[0] as T;
}

/** Returns the violation that code in a simulated process causes, although its caller ignores errors. */
export async function violationOf(code: () => unknown, options: Options<{ a: unknown }> = {}): Promise<string> {
  const { violation } = await attempt<{ a: unknown }>(
    { a() {} },
    async (world) => void (await world.call('a', code, { timeout: 1_000 }).catch(() => {})),
    options,
  );
  return `${violation?.property}: ${violation?.message}`;
}
