import { INTAKE_DIGITS, INTAKE_PREFIX, type StagedMessage } from '@troupe/entity/internal';
import { depthOf, pad, type RememberedId, type Settings, type State } from './format.ts';
import type { NewMessage } from './new-message.ts';

/** The most messages in one item. Readers rely on it, so it is part of the format. */
export const ITEM_MESSAGES_MAX = 256;

/** A producer's batch, or the message of an entity or a SQL transaction. */
export type IntakeValue = { readonly format: 1; readonly messages: readonly NewMessage[] } | StagedMessage;

/** Returns the key of the item at a position of the intake. */
export const intakeKey = (position: number): string => INTAKE_PREFIX + pad(position);

/** Returns the position and the id of the last message of an item. */
export const parseIntakeKey = (key: string): [position: number, id: number] => [
  Number(key.slice(INTAKE_PREFIX.length, -INTAKE_DIGITS)),
  Number(key.slice(-INTAKE_DIGITS)),
];

/** The id in a note is the time of its message in microseconds. */
export function parseNote(note: string, window: number): RememberedId {
  const id = Number(note.slice(-INTAKE_DIGITS));
  return [id, note.slice(0, -INTAKE_DIGITS), Math.ceil(id / 1_000) + window];
}

/** Returns the lane with the most messages, and the position at which the intake would make it reach its `maxDepth`. */
export function capacityOf({ lanes, maxDepth }: Settings, state: State): { lane: string; positionMax: number } {
  const depths = Array.from(lanes.keys(), (lane) => {
    const stored = state.lanes.get(lane);
    return { lane, depth: stored === undefined ? 0 : depthOf(stored) };
  });
  const { lane, depth } = depths.reduce((deepest, each) => (each.depth > deepest.depth ? each : deepest));
  return { lane, positionMax: (state.intake?.position ?? 0) + maxDepth - depth };
}
