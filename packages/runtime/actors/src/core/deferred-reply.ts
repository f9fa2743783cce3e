/**
 * Leaves the current ask pending, so that the actor can take its next message and reply later, like OTP's `noreply`.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { RemoteAskRequest } from '../ask/pending-ask.ts';
import { Flag } from '../cell/cell.ts';
import type { Context } from '../cell/context.ts';

/** A handle for replying later. The reply is ignored if the caller is no longer waiting. */
export type DeferredReply = Pick<AskRequest, 'reply' | 'fail' | 'settled'>;

/** Returns undefined if the current message is not an ask. */
export function deferReply(ctx: Context): DeferredReply | undefined {
  const { askRequest, cell } = ctx;
  if (askRequest !== undefined) cell.flags |= Flag.Deferred;
  return askRequest;
}

/** Returns the node of the caller, unless it is this one. */
export const callerNodeOf = (reply: DeferredReply): number | undefined =>
  reply instanceof RemoteAskRequest ? reply.node : undefined;

/** If the value cannot be encoded, fails the ask rather than the member, which the rest of the group depends on. */
export function replyOrFail(reply: DeferredReply | undefined, value: unknown): void {
  try {
    reply?.reply(value);
  } catch (error) {
    reply?.fail(error);
  }
}
