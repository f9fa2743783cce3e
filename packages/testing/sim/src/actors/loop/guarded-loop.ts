/**
 * Runs the events of one simulation under the guards, and collects the errors that end the run.
 *
 * Runs on one thread are serialized, because the guards and the currently running actor are global to the thread.
 */
import { simError } from '../../errors.ts';
import { type GuardCode, installGuards, type Substitute } from '../../guards/guards.ts';
import { EventLoop, type Steps } from './event-loop.ts';

/** How long to wait in real time for an unfinished program to reveal that it awaited real I/O. */
const ESCAPE_MILLISECONDS = 20;
/** The alternative to recommend for each guard error. */
const INSTEAD: Readonly<Record<GuardCode, string>> = {
  TROUPE_SIM_TIME: 'Use ctx.now(), or world.now outside actors',
  TROUPE_SIM_TIMER: 'Use ctx.sleep() or ctx.after(), or world.sleep() and world.after() outside actors',
  TROUPE_SIM_RANDOM: 'Use ctx.random() or ctx.choose(), or world.choose() outside actors',
  TROUPE_SIM_NETWORK: 'Model the remote service as an actor, and simulate that instead',
  TROUPE_SIM_ESCAPE: 'Move that work into an actor, and simulate that instead',
};
const INSTEAD_IN_PROCESSES: typeof INSTEAD = {
  TROUPE_SIM_TIME: "Use ctx.now() in an actor, now() of main's argument in a process, or world.now in the scenario",
  TROUPE_SIM_TIMER:
    "Use ctx.sleep() in an actor, sleep() of main's argument in a process, or world.sleep() in the scenario",
  TROUPE_SIM_RANDOM:
    "Use ctx.random() in an actor, random() of main's argument in a process, or world.choose() in the scenario",
  TROUPE_SIM_NETWORK: 'Start servers outside main, and pass main a stand-in for each external service',
  TROUPE_SIM_ESCAPE:
    'Store data in a service with storage: { directory }, import modules statically, or pass main a stand-in for that work',
};
/** For the APIs that have no simulated version. */
const INSTEAD_ON_VIRTUAL_NODE: typeof INSTEAD = {
  TROUPE_SIM_TIME: 'It measures the real machine. Use Date.now() or performance.now(), or call it only in production',
  TROUPE_SIM_TIMER: 'Use setTimeout()',
  TROUPE_SIM_RANDOM: 'Its result cannot be derived from a seed. Compute the value before the run',
  TROUPE_SIM_NETWORK: 'The simulated network has only TCP and dns.lookup()',
  TROUPE_SIM_ESCAPE:
    "Store data in files, simulatedPostgres, SQLite's ':memory:' or Troupe's services, or do that work only in production",
};
const ADVICE = { actors: INSTEAD, processes: INSTEAD_IN_PROCESSES, node: INSTEAD_ON_VIRTUAL_NODE };

export interface GuardedSteps extends Steps {
  /** Returns whether simulated code is still waiting after the last event, possibly for real I/O. */
  isWaiting(): boolean;
  /** Returns whether an unhandled rejection does not fail the run. Called in the promise's async context. */
  isIgnored?(error: unknown, promise: Promise<unknown>): boolean;
}

let last: Promise<unknown> = Promise.resolve();

/** Starts `run` after all earlier runs on this thread have finished. */
export function serialized<T>(run: () => Promise<T>): Promise<T> {
  const result = last.then(run);
  last = result.catch(() => {});
  return result;
}

export class GuardedLoop extends EventLoop {
  readonly guardsIo: boolean;
  substitute: (name: string) => Substitute | undefined = () => undefined;
  private readonly instead: typeof INSTEAD;
  /** An error that fails the run when the current event finishes. */
  private failure: { readonly error: unknown } | undefined = undefined;

  constructor(simulated: keyof typeof ADVICE = 'actors') {
    super();
    this.guardsIo = simulated !== 'actors';
    this.instead = ADVICE[simulated];
  }

  fail(error: unknown): void {
    this.failure ??= { error };
  }

  /** Runs `code`. If that would fail the run, returns the error instead. The guards still block the call. */
  tolerate(code: () => void): unknown {
    const before = this.failure;
    try {
      code();
    } catch (error) {
      if (this.failure === before) throw error;
    }
    const after = this.failure;
    this.failure = before;
    return after === before ? undefined : after?.error;
  }

  /** Fails the run because `subject` ran outside any event. */
  escaped(subject: string): void {
    this.fail(
      simError(
        'TROUPE_SIM_ESCAPE',
        `${subject} resumed outside virtual time because it awaited something real, such as file I/O. Replace the I/O with a simulated actor.`,
      ),
    );
  }

  /** Runs events until `steps.step` returns `false`. Rejects with the first failure. */
  override async run(steps: GuardedSteps): Promise<void> {
    const uninstall = installGuards(this, this.instead, (error) => this.fail(error));
    const unhandled = (error: unknown, promise: Promise<unknown>): void => {
      if (steps.isIgnored?.(error, promise) !== true) this.fail(unhandledRejection(error));
    };
    const rested = (): void => {
      this.throwFailure();
      steps.rested();
    };
    process.on('unhandledRejection', unhandled);
    try {
      await super.run({ step: steps.step, rested });
      // Unhandled rejections from the last events are reported one turn of the event loop later.
      await new Promise<void>((resolve) => setImmediate(resolve));
      if (steps.isWaiting()) await this.awaitEscape();
      this.throwFailure();
    } catch (error) {
      // Otherwise the rejections that this run left would fail the next one.
      await new Promise<void>((resolve) => setImmediate(resolve));
      throw error;
    } finally {
      uninstall();
      process.off('unhandledRejection', unhandled);
    }
  }

  private throwFailure(): void {
    if (this.failure !== undefined) throw this.failure.error;
  }

  /**
   * Waits briefly for real I/O to complete. Virtual time can run out first, which would misreport an escape as a hang.
   */
  private async awaitEscape(): Promise<void> {
    for (let waited = 0; waited < ESCAPE_MILLISECONDS && this.failure === undefined; waited++)
      await new Promise<void>((resolve) => setTimeout(resolve, 1));
  }
}

function unhandledRejection(error: unknown): Error {
  const message = error instanceof Error ? error.message : String(error);
  return simError('TROUPE_SIM_UNHANDLED', `Unhandled promise rejection in a simulated run: ${message}`, {
    cause: error,
  });
}
