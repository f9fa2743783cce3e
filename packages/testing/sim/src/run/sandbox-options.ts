/** Kept apart from `sandbox.ts` so that the public type declarations do not depend on it. */
import type { WorkerSetup } from './worker.ts';

/** Specifies how a worker thread loads a simulation, and the limits it runs under. */
export interface SandboxOptions extends Pick<WorkerSetup, 'loader' | 'argument' | 'strategy'> {
  /** How long one event may take before it is treated as an infinite loop, in milliseconds. */
  readonly stallMilliseconds: number;
  /** The memory limit of each worker, in megabytes. */
  readonly heapMegabytes: number;
  /**
   * How long the simulation module may take to load, in milliseconds.
   *
   * @default 60_000, or `stallMilliseconds` if that is longer
   */
  readonly loadMilliseconds?: number;
}

export const LOAD_MILLISECONDS = 60_000;

/** The default time and memory limits for a simulation worker. */
export const SANDBOX_DEFAULTS = { stallMilliseconds: 5_000, heapMegabytes: 1_024 } as const;
