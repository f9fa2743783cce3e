/**
 * The limit on calls that crash their server. A call may end each thread that runs it, so unlimited attempts would use
 * up the restart limit of every node. A loss is an attempt that was in flight when its server's thread exited.
 *
 * A call must outlast network faults and planned stops, so those are not losses. Another process counts only once it
 * has shown that the thread was restarted.
 */
import { isTroupeError, type TroupeError } from '@troupe/protocol';

export const LOSSES_MAX = 3;

/** The reasons for a node being down that no call can have caused, or that do not show an exit. */
const NOT_A_CRASH =
  /^(it (was killed|did not respond|reset the connection|sent an invalid)|its process (left|sends no)|$)/;

/** @internal Whether an attempt failed because its server's thread crashed after it was sent. */
export function isLoss(error: unknown): error is TroupeError {
  if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) return false;
  return error.data['wasInFlight'] === true && !NOT_A_CRASH.test(String(error.data['reason']));
}

/** @internal Whether a call must fail. Losing a minority of the servers once each never fails it. */
export function isLostTooOften(losses: number, servers: number): boolean {
  return losses >= LOSSES_MAX && losses > servers / 2;
}
