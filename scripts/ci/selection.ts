import type { Step } from './step.ts';

/**
 * Returns the steps that these names select, and the steps that those need. A name selects every step whose name starts
 * with it. No names select all steps.
 *
 * @throws if a name selects nothing
 */
export function selectSteps(steps: readonly Step[], names: readonly string[]): Step[] {
  const selected = new Set(names.length === 0 ? steps : []);
  const select = (name: string): void => {
    const matches = steps.filter((step) => step.name.startsWith(name));
    if (matches.length === 0) throw new Error(`No step's name starts with '${name}'. --list prints the names.`);
    for (const step of matches) {
      selected.add(step);
      if (step.needs !== undefined) select(step.needs);
    }
  };
  for (const name of names) select(name);
  return steps.filter((step) => selected.has(step));
}

/** Returns the result of reading the command line. If that throws, prints the message and exits with code 2. */
export function orUsageError<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    console.error((error as Error).message);
    process.exit(2);
  }
}
