/**
 * Tells a lost message from one that still waits on a slow link, where a repeat would only lengthen the queue.
 *
 * A probe is a `compare` without partitions. Its answer follows the answers to all earlier messages, including those
 * that wait for the disk. An earlier message that is still unanswered then was lost. If the network reorders messages,
 * the only cost is a needless repeat.
 */
import type { NodeId } from '@troupe/protocol';
import { send } from './journal.ts';
import type { Step } from './state.ts';

/** Less data than this is repeated without a probe, which would cost about as much. */
export const PROBED_BYTES_MIN = 1_024;

/** Sends a new probe, or repeats an unanswered one. Returns its id. */
export function sendProbe(step: Step, to: NodeId, unanswered: number | null | undefined): number {
  const id = unanswered ?? step.state.nextId++;
  send(step, to, { kind: 'compare', id, partitions: [], roots: [] });
  return id;
}
