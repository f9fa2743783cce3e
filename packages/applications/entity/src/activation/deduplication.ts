/** Applies an ask with a `requestId` once, and gives its repeats the first reply. */

import { orderError } from '../delivery/request-order.ts';
import type { Step, Work } from '../delivery/work.ts';
import { entityError, nameOf } from '../errors.ts';
import { type Answer, Outcome } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';

type Call = Pick<Step<never>, 'kind' | 'digest'>;

/** Returns undefined if the call is new, and its handler must run. */
export function earlierAnswer(activation: Activation, work: Work, call: Call): Answer | undefined {
  const { requestId, origin } = work;
  if (requestId === undefined) return undefined;
  const { contents, type, key } = activation;
  const reply =
    contents.replyTo(storedKind(activation, work, call), requestId, call.digest, origin) ??
    orderError(contents.requests, origin);
  if (reply === undefined) return undefined;
  if (reply instanceof Error) return [Outcome.Error, reply];
  if (reply.length > 0) return [Outcome.Value, activation.decode(reply)];
  const message = `${nameOf(type.name, key)} has already applied the request ${JSON.stringify(requestId)}, but its reply was erased or too large to keep. Read the state instead.`;
  return [Outcome.Error, entityError('TROUPE_ENTITY_REPLY_DISCARDED', message, { type: type.name, key, requestId })];
}

/** Updates the request ids when a handler commits. */
export function rememberCall(
  activation: Activation,
  work: Work,
  call: Call,
  reply: Uint8Array | undefined,
  hasErased: boolean,
): void {
  const { contents } = activation;
  const { requestId, origin } = work;
  const kind = storedKind(activation, work, call);
  if (requestId !== undefined) contents.remember(kind, requestId, call.digest, reply as Uint8Array, origin?.step);
  if (hasErased) contents.requests?.onErased(kind, requestId);
  else if (requestId !== undefined) contents.onChanged();
}

/** Release 0.2 stored request ids without their scope. */
function storedKind({ type, state, contents }: Activation, work: Work, { kind, digest }: Call): string {
  const { requestId, payload } = work;
  if (requestId === undefined) return kind;
  const scope = type.hooks.requestScope?.(state.value, payload);
  const isKnown = (as: string): boolean => contents.requests?.find(as, requestId) !== undefined;
  const isScoped = scope !== undefined && (isKnown(`${kind}\n${scope}`) || !isKnown(kind));
  return contents.requestKind(isScoped ? `${kind}\n${scope}` : kind, work, digest);
}
