import type { SupervisionOptions } from '../supervision/policy.ts';

/** Options that every kind of system accepts. */
export interface SystemOptions {
  /**
   * How the system supervises top-level actors. If they exceed the restart limit, the system stops, and the process
   * fails unless the program uses `system.whenEnded`.
   *
   * @default 10 restarts in 5,000 ms
   */
  readonly supervision?: SupervisionOptions;
  /**
   * The default timeout of `drain`, in milliseconds. It applies once to waiting for queued messages, and again to
   * stopping the actors. Setting it also replaces the shorter default limits that apply on SIGTERM.
   *
   * @default 10000
   */
  readonly drainTimeout?: number;
}

/** The default values of `SystemOptions`. */
export const SYSTEM_DEFAULTS = { supervision: { intensity: 10 }, drainTimeout: 10_000 } as const;
