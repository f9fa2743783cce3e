/** Tells a repeated `begin` from one that reuses the id of another run. */

import { isSamePayload } from '@troupe/actors/internal';
import type { RepeatChecks, StoredEntity } from '@troupe/entity/internal';
import { nameOf, workflowError } from './errors.ts';
import { type Decode, payloadOf, type Turn } from './history.ts';
import { INPUT_KEY, readValues, turnKey } from './items.ts';
import type { RunState } from './run-state.ts';

interface Start {
  readonly workflow: string;
  readonly id: string;
  readonly input: Uint8Array;
}

/** Returns the checks of a `begin` for which no host is running. */
export const repeatChecks = (start: Start, decode: Decode): RepeatChecks => ({
  saved: (run) => mustHaveInput(start, run, decode),
  staged: (earlier) => mustBeSameInput(start, (earlier as Pick<Start, 'input'>).input, decode),
});

export const idConflict = (workflow: string, id: string, reason: string, advice = 'Use another id.'): Error =>
  workflowError('TROUPE_WORKFLOW_ID_CONFLICT', `The run ${nameOf(workflow, id)} ${reason}. ${advice}`, {
    workflow,
    id,
  });

/**
 * Resolves with whether the run exists.
 *
 * @throws (rejects) TROUPE_WORKFLOW_ID_CONFLICT if the run has begun with another input
 */
export async function mustHaveInput(start: Start, run: StoredEntity, decode: Decode): Promise<boolean> {
  const { turns, generation } = run.state as RunState;
  if (turns === 0) return false;
  const read = async (key: string): Promise<unknown> =>
    (await readValues((after) => run.range(key, after), decode))[0]?.[1];
  // A run in the store can continue as new, or be deleted, after its state was read.
  const turn = generation ? undefined : await read(turnKey(0, 0));
  const first = turn === undefined ? await read(INPUT_KEY) : payloadOf(turn as Turn);
  if (first === undefined) return false;
  mustBeSameInput(start, first as Uint8Array, decode);
  return true;
}

function mustBeSameInput({ workflow, id, input }: Start, first: Uint8Array, decode: Decode): void {
  if (Buffer.compare(first, input) === 0 || isSamePayload(decode(first), decode(input))) return;
  throw idConflict(workflow, id, 'exists with another input');
}
