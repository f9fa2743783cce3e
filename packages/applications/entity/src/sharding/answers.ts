/** The answers that a host gives for calls that their entity does not answer. */

import { plainError } from '@troupe/actors';
import type { DeferredReply } from '@troupe/actors/host';
import type { Activation } from '../activation/activation.ts';
import type { Work } from '../delivery/work.ts';
import { entityError, nameOf } from '../errors.ts';
import type { ServiceKind } from '../namespaces.ts';
import { type Answer, kindOf, Outcome } from '../routing/protocol.ts';

export const notListed = (name: unknown, kind: ServiceKind): Error =>
  entityError(
    'TROUPE_ENTITY_NOT_STARTED',
    `The entity type ${String(name).slice(0, 128)} was not passed to ${kind}.start in the process that owns its shard, and no other host has taken it.`,
  );

export function outcomeUnknown({ type, key }: Activation, work: Work): Error {
  const message = `The outcome of '${kindOf(work)}' on ${nameOf(type.name, key)} is unknown, because the entity lost its shard during the call. Read the state, or repeat the call with a requestId.`;
  return entityError('TROUPE_ENTITY_OUTCOME_UNKNOWN', message, { type: type.name, key });
}

/** Replies to a call. If the value or error cannot be sent, replies with a plain error instead. */
export function answer(reply: DeferredReply, result: Answer): void {
  try {
    reply.reply(result);
  } catch (refused) {
    reply.reply([Outcome.Error, plainError(result[0] === Outcome.Error ? result[1] : refused)]);
  }
}
