/** Detects an ask whose target is already waiting for the caller, by walking the chain of callers. */

import { Cell, Flag } from '../cell/cell.ts';
import type { Address } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import type { PendingAsk } from './pending-ask.ts';

/** @returns the cycle, starting and ending at the target, or undefined if this ask does not close one */
export function cyclePath(pending: PendingAsk, caller: Cell): string[] | undefined {
  const target = pending.target;
  if (target.cell === caller) return [caller.toString(), target.toString()];
  if (waitsForEndOf(caller, target.cell)) return [target.toString(), caller.toString(), target.toString()];
  let askRequest = pending.parent;
  if (askRequest === undefined) return undefined;
  const path = [caller];
  // The chain ends at a settled ask, because its caller is no longer waiting.
  while (askRequest !== undefined && !askRequest.settled) {
    const local: PendingAsk | undefined = askRequest.local;
    if (local === undefined) {
      const round = remotePath(target, askRequest.chain);
      return round === undefined
        ? undefined
        : [target.toString(), ...round.reverse(), ...path.reverse().map(String), target.toString()];
    }
    if (local.caller === undefined) return undefined;
    if (local.caller.ref === target) return [target, ...path.reverse(), target].map(String);
    path.push(local.caller);
    askRequest = local.parent;
  }
  return undefined;
}

/**
 * Whether `target` is a stopping ancestor of `cell`. It waits for its descendants to stop and handles no more messages.
 */
function waitsForEndOf(cell: Cell, target: Cell | undefined): boolean {
  if (target === undefined || (cell.flags & target.flags & Flag.Stopping) === 0) return false;
  let above = cell.parent;
  while (above instanceof Cell && above !== target) above = above.parent;
  return above === target;
}

function remotePath(target: ActorRef, chain: readonly Address[]): string[] | undefined {
  const at = chain.findIndex(([node, id]) => node === target.nodeIndex && id === target.id);
  if (at < 0) return undefined;
  return chain.slice(0, at).map(([node, id]) => target.kernel.refs.known(node, id).toString());
}
