/** Detects an ask whose target is already waiting for the caller, by walking the chain of callers. */

import { Cell, Flag } from '../cell/cell.ts';
import type { Address } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import type { AskRequest } from './ask-request.ts';
import type { PendingAsk } from './pending-ask.ts';

/** @returns the cycle, starting and ending at the target, or undefined if this ask does not close one */
export function cyclePath(pending: PendingAsk, caller: Cell): string[] | undefined {
  const target = pending.target;
  if (target.cell === caller) return [caller.toString(), target.toString()];
  if (waitsForEndOf(caller, target.cell)) return [target.toString(), caller.toString(), target.toString()];
  // The chain ends at a settled ask, because its caller is no longer waiting.
  for (let request = pending.parent; request !== undefined && !request.settled;) {
    const local: PendingAsk | undefined = request.local;
    if (local === undefined) {
      const at = indexIn(request.chain, target);
      return at < 0 ? undefined : pathOf(pending, request, request.chain.slice(0, at));
    }
    if (local.caller === undefined) return undefined;
    if (local.caller.ref === target) return pathOf(pending, request, []);
    request = local.parent;
  }
  return undefined;
}

/** Lists the callers from `pending` back to the ask `last`, and the `remote` ones before them. */
function pathOf(pending: PendingAsk, last: AskRequest, remote: readonly Address[]): string[] {
  const { target, kernel } = pending;
  const callers: unknown[] = [];
  for (let request: AskRequest | undefined = pending; request !== last; request = request?.local?.parent)
    callers.push(request?.local?.caller);
  for (const [node, id] of remote) callers.push(kernel.refs.known(node, id));
  return [target, ...callers.reverse(), target].map(String);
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

function indexIn(chain: readonly Address[], { nodeIndex, id }: ActorRef): number {
  for (let at = 0; at < chain.length; at++) if (chain[at]![1] === id && chain[at]![0] === nodeIndex) return at;
  return -1;
}
