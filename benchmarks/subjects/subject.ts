import type { Bench } from '../harness/outcome.ts';
import type { SuiteName } from '../workloads/workload.ts';

/** Prepares a workload. Called in a separate process for each workload. */
export type Prepare = (run?: { readonly isQuick: boolean }) => Bench | Promise<Bench>;

/**
 * Something that is measured: Troupe, a peer, or a limit (a prototype that shows what the machine allows,
 * without the features that a user needs).
 */
export interface Subject {
  readonly name: string;
  readonly kind: 'troupe' | 'peer' | 'limit';
  /** A short description of how the subject is used, printed below the table. */
  readonly note: string;
  /** Set if sending calls the handler synchronously. Such a subject is excluded from the best-peer column. */
  readonly nestedCall?: true;
  readonly suites: { readonly [S in SuiteName]?: Readonly<Record<string, Prepare>> };
  /** Returns why the subject cannot run on this machine, or undefined if it can. */
  readonly unavailable?: () => string | undefined;
  /** Environment variables for the subject's process. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The URL of a module that each thread of its process imports first. Called before that process is started. */
  readonly preload?: () => string;
}
