/**
 * Enforces that cores are pure: they read no clock, get randomness only from `out.choose`, and finish all work within
 * their step. Without these guards a seed would not reproduce its run, the explorer could pass a core that depends on
 * real randomness, and work deferred with a promise would run unchecked after the run has finished.
 */
import { promiseHooks } from 'node:v8';
import { simError } from '../errors.ts';
import { type AnyFunction, type GuardCode, type Guarded, installGuards } from './guards.ts';

const INSTEAD: Readonly<Record<GuardCode, string>> = {
  TROUPE_SIM_TIME: 'Use the now field of the event in a core, or world.now in a client',
  TROUPE_SIM_TIMER: 'Use out.setTimer() in a core, or world.after() in a client',
  TROUPE_SIM_RANDOM: 'Use out.choose() in a core, or world.choose() in a client',
  TROUPE_SIM_NETWORK: 'Use out.send() in a core',
  TROUPE_SIM_ESCAPE: 'Finish all work within the step in a core, or use world.after() in a client',
};

/** Matches a stack whose top frame is in Node.js itself. Its streams call `process.nextTick` when a core logs. */
const OF_NODE = /^.*\n +at .*\(node:/;

/** Tracks guard violations by the code of a core simulation: its cores, clients, state machines and observers. */
class CoreCode implements Guarded {
  isRunning = false;
  #breach: Error | undefined;

  /** Called before simulated code runs. */
  begin(): void {
    this.isRunning = true;
    this.#breach = undefined;
  }

  /** Records a rejected call. The core may catch the error and take a path that it would never take in production. */
  refused(error: Error): void {
    this.#breach ??= error;
  }

  /** Records deferred work. A promise hook cannot throw to the caller, so `assertNoBreach` throws the error later. */
  disturb(entry: AnyFunction): void {
    if (!this.isRunning || this.#breach !== undefined) return;
    const error = simError(
      'TROUPE_SIM_ESCAPE',
      `Simulated code deferred work past its event with a promise, a microtask or process.nextTick(). ${INSTEAD.TROUPE_SIM_ESCAPE}.`,
    );
    Error.captureStackTrace(error, entry);
    if (!OF_NODE.test(error.stack ?? '')) this.#breach = error;
  }

  /** Called after each event. @throws the first guard error of the event, or TROUPE_SIM_ESCAPE if it deferred work. */
  assertNoBreach(): void {
    if (this.#breach !== undefined) throw this.#breach;
  }

  /** Starts detecting promise creation. @returns a function that stops it. */
  watch(): () => void {
    const onInit = (): void => this.disturb(onInit);
    return promiseHooks.onInit(onInit) as () => void;
  }
}

export const coreCode = new CoreCode();

/** Installs the guards for cores. @returns a function that removes them. */
export function guardCores(): () => void {
  return installGuards(coreCode, INSTEAD, (error) => coreCode.refused(error));
}
