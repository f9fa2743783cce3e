/**
 * Redirects `process.exit` and the listeners for signals and exits to the simulated process whose code calls them.
 * Otherwise they would end the simulator's thread, or stay registered for later runs.
 */
import type { EventEmitter } from 'node:events';
import type { AnyFunction } from './guards.ts';

/** The simulated counterpart of `process`. */
export interface ProcessObject {
  readonly events: EventEmitter;
  /** Ends the calling thread. On the main thread, that ends the process. */
  exitThread(code: number, error: Error): void;
}

export const REAL_PROCESS: NodeJS.Process = process;

/** Whether the running thread has its own view of `process`, which keeps its changes to itself. */
export const hasOwnProcess = (): boolean => process !== REAL_PROCESS;

/** Thrown to unwind the code of a process that has exited. */
export class ProcessExited extends Error {}

const LISTENING = [
  'on',
  'once',
  'addListener',
  'prependListener',
  'prependOnceListener',
  'off',
  'removeListener',
  'removeAllListeners',
  'listeners',
  'rawListeners',
  'listenerCount',
] as const;
const OWN_EVENTS = /^(SIG[A-Z0-9]+|exit|beforeExit|uncaughtException|unhandledRejection)$/;

/** @returns a function that restores the originals. */
export function redirectProcessObject(find: () => ProcessObject | undefined): () => void {
  const real = process as unknown as Record<string, AnyFunction>;
  const originals = [...LISTENING, 'exit'].map((name) => [name, real[name] as AnyFunction] as const);
  for (const [name, original] of originals)
    real[name] = (...args) => {
      const simulated = find();
      if (simulated !== undefined && name === 'exit') return exit(simulated, Number(args[0] ?? 0));
      const isOwn = simulated !== undefined && OWN_EVENTS.test(String(args[0]));
      const result = isOwn ? (simulated.events[name as 'on'] as AnyFunction)(...args) : original.apply(real, args);
      return result === (isOwn ? simulated.events : real) ? process : result;
    };
  // signal-exit wraps these two, and a killed process cannot unwrap them.
  const { emit, reallyExit } = real;
  real['emit'] = function (this: unknown, ...args) {
    const simulated = this !== real && args[0] === 'exit' ? find() : undefined;
    return simulated === undefined ? emit?.apply(real, args) : simulated.events.emit('exit', args[1]);
  };
  return () => {
    Object.assign(real, { emit, reallyExit });
    for (const [name, original] of originals) real[name] = original;
  };
}

function exit(simulated: ProcessObject, code: number): never {
  const exited = new ProcessExited(`The process called process.exit(${code}).`);
  simulated.exitThread(code, exited);
  throw exited;
}
