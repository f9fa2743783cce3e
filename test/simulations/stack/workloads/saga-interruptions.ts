/** Records the attempts that a graceful stop aborts. They can no longer send, so the participant cannot record it. */
import { currentProcess } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';

interface Incarnation {
  readonly status: string;
  readonly environment: { readonly observed: object };
}

const byRun = new WeakMap<object, string[]>();
const incarnation = (): Incarnation => currentProcess() as unknown as Incarnation;

/** Returns the interrupted attempts of all processes in the current run, as `saga/step#attempt`. */
export function interruptions(): string[] {
  const { observed } = incarnation().environment;
  if (!byRun.has(observed)) byRun.set(observed, []);
  return byRun.get(observed) as string[];
}

/** Records the attempt if the stop of its process aborts it. A running process that loses its lease does not count. */
export function watchInterruption(attempt: string, signal: AbortSignal): void {
  const [process, interrupted] = [incarnation(), interruptions()];
  signal.addEventListener('abort', () => {
    if (process.status === 'stopping' && isTroupeError(signal.reason, 'TROUPE_SAGA_NOT_RUNNING'))
      interrupted.push(attempt);
  });
}
