/** Why a member takes no snapshot. */
import { restoreInTurns } from '@troupe/state-machine';
import type { AnyMachine } from './check-messages.ts';
import type { Work } from './fallback.ts';

const UNCHECKED = 'If the snapshot is known to be complete, set hasCompleteSnapshots on the machine';
export const CORRECTION = `Correct snapshot and restore, and deploy them as a new version, or start every member once with storage.replayLog. ${UNCHECKED}`;

/** A member has decided to keep its log this time. The message is the text after the member's name. */
export class PostponedSnapshot extends Error {}

/** @param detail what the snapshot omits, if the memory was enough to find that */
export function shortOfMemory(detail?: string): PostponedSnapshot {
  const task =
    detail === undefined ? 'check its snapshot.' : `tell whether its snapshot omits data or a cache. ${detail}`;
  return new PostponedSnapshot(
    `keeps its log, because it lacks the memory to ${task} Raise its memory limit. ${UNCHECKED}`,
  );
}

/** @throws a PostponedSnapshot if the machine cannot read its own snapshot. The next one is checked again. */
export function* restoreOrPostpone(machine: AnyMachine, bytes: Uint8Array): Work<unknown> {
  try {
    return yield* restoreInTurns(machine, new Uint8Array(bytes));
  } catch (error) {
    throw new PostponedSnapshot(
      `keeps its log, because restore threw on its snapshot: ${(error as Error | undefined)?.message}. Correct snapshot and restore`,
    );
  }
}

/** Describes a failure to serialize the state, as the text after the member's name. */
export const cannotStore = (error: unknown): string =>
  error instanceof PostponedSnapshot
    ? error.message
    : `cannot store its state. ${(error as Error | undefined)?.message} It takes no snapshot, and its log grows, until a write corrects the state`;

/** @internal The machine's result for a snapshot that has thrown. The core then keeps its log. */
export function failedSnapshot(error: unknown): { kind: 'snapshot'; data: Uint8Array; failure: string } {
  return { kind: 'snapshot', data: new Uint8Array(), failure: cannotStore(error) };
}
