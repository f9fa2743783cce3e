/**
 * The items of a queue's intake, which producers on PostgreSQL append without its owner. A batch is one item. A message
 * with a deduplication id also has a *note* until the queue admits it and remembers the id.
 *
 * Before the owner admits an entity's message, it *reserves* the deduplication id with a null note. A producer that finds
 * one waits for the owner's save, and so learns the id of that message.
 */

import { encodeValue } from '@troupe/entity/extension';
import { INTAKE_DIGITS, INTAKE_PREFIX, type IntakeNote, type StagedMessage } from '@troupe/entity/internal';
import { depthOf, pad, type Settings, type State } from './format.ts';
import type { NewMessage } from './new-message.ts';

/** The most messages in one item. Readers rely on it, so it is part of the format. */
export const ITEM_MESSAGES_MAX = 256;

/** A producer's batch, or the message of a SQL transaction. */
export type IntakeValue = { readonly format: 1; readonly messages: readonly NewMessage[] } | StagedMessage;

/** Returns the key of the item at a position of the intake. */
export const intakeKey = (position: number): string => INTAKE_PREFIX + pad(position);

/** Returns the position and the id of the last message of an item. */
export const parseIntakeKey = (key: string): [position: number, id: number] => [
  Number(key.slice(INTAKE_PREFIX.length, -INTAKE_DIGITS)),
  Number(key.slice(-INTAKE_DIGITS)),
];

export const noteKey = (deduplicationId: string): string => `#j/${deduplicationId}`;

/** The value of a note is a string with the digest and the id. The database fills in the id, which ends the encoding. */
export function noteOf({ deduplicationId, digest }: NewMessage): IntakeNote | undefined {
  if (deduplicationId === undefined) return undefined;
  return { key: noteKey(deduplicationId), head: encodeValue('item', digest + pad(0)).slice(0, -INTAKE_DIGITS) };
}

export const parseNote = (note: string): [id: number, digest: string] => [
  Number(note.slice(-INTAKE_DIGITS)),
  note.slice(0, -INTAKE_DIGITS),
];

/** Returns the lane with the most messages, and the position at which the intake would make it reach its `maxDepth`. */
export function capacityOf({ lanes, maxDepth }: Settings, state: State): { lane: string; positionMax: number } {
  const depths = Array.from(lanes.keys(), (lane) => {
    const stored = state.lanes.get(lane);
    return { lane, depth: stored === undefined ? 0 : depthOf(stored) };
  });
  const { lane, depth } = depths.reduce((deepest, each) => (each.depth > deepest.depth ? each : deepest));
  return { lane, positionMax: (state.intake?.position ?? 0) + maxDepth - depth };
}
