/** Fits the actors of a snapshot to their definitions, which may have changed since it was taken. */

import type { Cell } from '../cell/cell.ts';
import type { ActorType } from '../definition/actor-type.ts';
import { plainError } from '../diagnostics/plain-error.ts';
import { actorError } from '../errors.ts';
import type { MailboxOptions, MailboxPolicy } from '../mailbox/mailbox-policy.ts';
import type { ActorRef } from '../send/ref.ts';
import type { SpawnedMailbox } from './restore-plan.ts';

/**
 * Returns the current index of a handler that the snapshot sends messages to.
 *
 * @param use what needs the handler, such as `a timer`
 * @throws TROUPE_SNAPSHOT_MISMATCH
 */
export function kindOf(actor: ActorRef, kind: string, use: string): number {
  const { kinds, streams } = actor.interface;
  const index = kinds.indexOf(kind);
  if (index < 0 || streams.includes(index)) throw handlerLost(actor, kind, use, index >= 0);
  return index;
}

export function handlerLost(actor: ActorRef, kind: string, use: string, isStream = false): Error {
  const definition = actor.interface.key;
  const change = isStream ? 'has made it a stream' : 'no longer has it';
  return actorError(
    'TROUPE_SNAPSHOT_MISMATCH',
    `${actor} has ${use} for the handler '${kind}' in the snapshot, but ${definition} ${change}. Keep the handler until no snapshot needs it. Nothing was restored.`,
    { definition, actor: actor.toString(), lost: [kind], added: [] },
  );
}

/** @param saved the version of a state in the snapshot @throws TROUPE_SNAPSHOT_MISMATCH */
export function mustReadVersion({ key, spec: { version = 1, migrate } }: ActorType, saved: number): void {
  if (saved === version || (saved < version && migrate !== undefined)) return;
  const has = saved === 1 ? 'no version, which counts as 1' : `version ${saved}`;
  const advice = saved > version ? '. Restore it with the newer code' : ' and no migrate function. Add one';
  throw actorError(
    'TROUPE_SNAPSHOT_MISMATCH',
    `A state of ${key} has ${has} in the snapshot, but the definition has version ${version}${advice}. Nothing was restored.`,
    { definition: key, saved, version },
  );
}

/** Converts an actor's state from an earlier version. @throws TROUPE_SNAPSHOT_MISMATCH */
export function migrateState(cell: Cell, saved: number): void {
  const { key, spec } = cell.type;
  try {
    const state = spec.migrate?.(cell.state, saved);
    if (state === undefined && cell.state !== undefined)
      throw new TypeError('migrate returned undefined. Return the new state.');
    if (state instanceof Promise) {
      // Nothing awaits this promise, and its rejection must not crash the node.
      state.catch(() => {});
      throw new TypeError('migrate returned a promise, but must be synchronous.');
    }
    cell.state = state;
  } catch (cause) {
    throw actorError(
      'TROUPE_SNAPSHOT_MISMATCH',
      `The state of ${cell} could not be migrated from version ${saved} to ${spec.version}, so nothing was restored: ${plainError(cause).message}`,
      { definition: key, actor: cell.toString(), saved, version: spec.version },
      cause,
    );
  }
}

/** Returns the mailbox of an actor that was spawned with its own options. A new handler gets the rule of a new spawn. */
export function mailboxPolicyOf(type: ActorType, { capacity, overflow, rules }: SpawnedMailbox): MailboxPolicy {
  const usual = type.mailboxWith({ capacity, ...(overflow && { overflow }) });
  return { ...usual, rules: usual.rules.map((rule, at) => rules.get(type.interface.kinds[at] as string) ?? rule) };
}

/**
 * Returns the same mailbox as spawn options, for use when the actor's node restarts. Kinds that have their usual rule are
 * omitted. An option would also override their `key`, and messages with different keys would then be coalesced.
 */
export function mailboxOptionsOf(type: ActorType, { capacity, overflow, rules }: SpawnedMailbox): MailboxOptions {
  const options = { capacity, ...(overflow && { overflow }) };
  const usual = type.mailboxWith(options).rules;
  const changed = type.interface.kinds.flatMap((kind, at) => {
    const rule = rules.get(kind);
    return rule === undefined || rule === usual[at] ? [] : [[kind, { overflow: rule }] as const];
  });
  return { ...options, kinds: Object.fromEntries(changed) };
}
