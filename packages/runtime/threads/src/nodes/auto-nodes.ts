/** The number of worker nodes for `nodes: 'auto'`. */

import { availableParallelism, totalmem } from 'node:os';
import { NODES_MAX } from '@troupe/actors/host';

/** The memory to plan for each thread. An idle one takes much less, but its heap grows under load. */
const THREAD_BYTES = 128 * 2 ** 20;

/** A simulation must not depend on the machine that runs it. */
export const SIMULATED_AUTO_NODES = 2;

/** Returns one node per CPU core, or as many as fit in memory beside the main thread. Node.js applies container limits. */
export function autoNodeCount(
  cores: number = availableParallelism(),
  bytes: number = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
): number {
  return Math.max(1, Math.min(cores, Math.floor(bytes / THREAD_BYTES) - 1, NODES_MAX));
}
