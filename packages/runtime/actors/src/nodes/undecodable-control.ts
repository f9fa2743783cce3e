/** Control messages that hold an instance whose class's `decode` function has thrown on this node. */

import { remainderOf } from '@troupe/codec/internal';

/** A supervisor or an observer depends on these. They are delivered, with the error in place of the instance. */
const REPORTS: ReadonlySet<unknown> = new Set([
  ...['down', 'exit', 'child-ended', 'child-gone', 'child-halt', 'child-revive', 'child-discard'],
  ...['stream-end', 'dead-letters', 'event'],
]);

/**
 * Returns the control message to handle in place of one that failed with `error`, or undefined if its frame is malformed.
 * Unless it is a report, it has the error as `undecodable`, and `Control` fails the operation that it belongs to.
 */
export function salvagedControl(error: unknown): object | undefined {
  const message = remainderOf(error)?.value;
  if (typeof message !== 'object' || message === null) return undefined;
  return REPORTS.has(Reflect.get(message, 'op')) ? message : { ...message, undecodable: error };
}
