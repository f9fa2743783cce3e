/** Reads the log of simulated processes. Supervision and retries hide many mistakes from clients, but not from the log. */
import { currentProcess } from '@troupe/actors/host';
import type { LogEntry, ProcessMain, ProcessSimulation } from '@troupe/sim';

export const PROGRAMMING_ERROR: RegExp = /TypeError|ReferenceError|TROUPE_INVARIANT/;
const CAUSES_MAX = 4;

/** Calls the listener with each warning and error of the running process, including the causes. */
export function watchLog(listener: (text: string) => void): void {
  // Properties have no access to the log, so this wraps the method through which a simulated process writes it.
  const incarnation = currentProcess() as unknown as { logged(entry: LogEntry, logs?: LogEntry[]): void };
  const logged = incarnation.logged.bind(incarnation);
  incarnation.logged = (entry, logs) => {
    logged(entry, logs);
    if (entry.level === 'warn' || entry.level === 'error')
      listener(`${entry.text}${describe(entry.fields['err'], CAUSES_MAX)}`);
  };
}

function describe(error: unknown, causes: number): string {
  if (typeof error !== 'object' || error === null || causes === 0) return '';
  const { name, code = '', message, cause } = error as Error & { readonly code?: string };
  return `: ${name} ${code} ${message}${describe(cause, causes - 1)}`;
}

/** Adds the property that no process logs a programming error. */
export function withLogCheck<P, O extends object>(simulation: ProcessSimulation<P, O>): ProcessSimulation<P, O> {
  const found = new WeakMap<O, string>();
  const watched =
    (main: ProcessMain<unknown, O>): ProcessMain<unknown, O> =>
    (process) => {
      watchLog((text) => PROGRAMMING_ERROR.test(text) && found.set(process.observed, text));
      return main(process);
    };
  const mains = Object.entries(simulation.processes as Record<string, ProcessMain<unknown, O>>);
  return {
    ...simulation,
    processes: Object.fromEntries(mains.map(([name, main]) => [name, watched(main)])) as never,
    always: { ...simulation.always, 'no programming error is logged': ({ observed }) => found.get(observed) ?? true },
  };
}
