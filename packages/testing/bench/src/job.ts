/** The messages between a sweep and the process that takes one of its measurements. */
import type { Profiles } from './profiler.ts';
import type { Result, Settings } from './result.ts';

export interface Job extends Pick<Settings, 'payload' | 'rate'> {
  /** The URL of the module. */
  readonly module: string;
  /** The name of the export. Undefined selects the first. */
  readonly name: string | undefined;
  readonly nodes: number | undefined;
  readonly concurrency: number | undefined;
  /** Undefined for storage in memory. */
  readonly directory: string | undefined;
  readonly seconds: number;
  readonly timeoutSeconds: number;
  /** Whether an extra round looks for bottlenecks. */
  readonly isExplained: boolean;
  readonly isProfiled: boolean;
}

export type Phase = 'start-up' | 'setup' | 'run' | 'check' | 'cleanup';

export interface Failure {
  readonly name?: string;
  readonly message: string;
  readonly code?: unknown;
  readonly stack?: string | undefined;
}

export type JobMessage =
  | { readonly kind: 'progress'; readonly title: string; readonly phase: Phase; readonly line: string | undefined }
  | { readonly kind: 'done'; readonly result: Result; readonly names: readonly string[]; readonly profiles: Profiles }
  | { readonly kind: 'failed'; readonly failure: Failure };
