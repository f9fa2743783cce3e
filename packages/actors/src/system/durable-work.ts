/** What a service that runs the application's durable jobs can ask of the process. Only the host on threads acts on it. */

import { STAT_COUNT } from '../kernel/stats.ts';

/** The index in a node's `StatsBlock` of the milliseconds for which its running jobs may block it. It is not a counter. */
export const BLOCKING_ALLOWANCE: number = STAT_COUNT - 1;

/** An extension of the main node. */
export class DurableWork {
  /** Makes SIGINT drain the system, because a sudden exit would count as a crash of the running jobs. */
  drainOnSigint: () => void = () => {};
}
