/**
 * Limits the attempts of a read whose replicas go down. The query may end each thread that runs it, so unlimited attempts
 * would exhaust the restart limit of every node. Replicas in other processes do not count, because a network fault looks
 * the same, and a read must outlast that.
 */
import { isTroupeError, type TroupeError } from '@troupe/protocol';

const LOSSES_MAX = 3;

/** @internal Whether an attempt failed because its replica's thread exited after it was sent. */
export function isLoss(error: unknown): error is TroupeError {
  return isTroupeError(error, 'TROUPE_NODE_DOWN') && error.data['wasInFlight'] === true;
}

/** @internal Whether a read must fail. Losing a minority of the replicas never fails it. */
export function isLostTooOften(losses: number, replicas: number): boolean {
  return losses >= LOSSES_MAX && losses > replicas / 2;
}
