/** Tells a repeated `begin` from one that reuses the id of another run. */

import type { askOrStage } from '@troupe/entity/internal';
import { isSameInput } from '@troupe/service-kit/internal';
import { nameOf, workflowError } from './errors.ts';
import { payloadOf, type Turn } from './history.ts';
import { INPUT_KEY, readValues, turnKey } from './items.ts';
import { encode } from './limits.ts';
import type { RunState } from './run-state.ts';

/** A run, in its entity or in the store. */
interface SavedRun {
  readonly state: unknown;
  /** Returns the next page of the items with a prefix. */
  range(prefix: string, after?: string): Promise<[key: string, value: unknown][]>;
}

interface Start {
  readonly workflow: string;
  readonly id: string;
  readonly input: Uint8Array;
}

type Decode = (bytes: Uint8Array) => unknown;

/** Returns the checks of a `begin` for which no host is running. */
export const repeatChecks = (start: Start, decode: Decode): Parameters<typeof askOrStage>[4] => ({
  saved: (run) => mustHaveInput(start, run, decode).then(() => (run.state as RunState).turns > 0),
  staged: (earlier) => mustBeSameInput(start, (earlier as Pick<Start, 'input'>).input, decode),
});

export const idConflict = (workflow: string, id: string, reason: string): Error =>
  workflowError('TROUPE_WORKFLOW_ID_CONFLICT', `The run ${nameOf(workflow, id)} ${reason}. Use another id.`, {
    workflow,
    id,
  });

/** @throws (rejects) TROUPE_WORKFLOW_ID_CONFLICT if the run has begun with another input */
export async function mustHaveInput({ workflow, id, input }: Start, run: SavedRun, decode: Decode): Promise<void> {
  const { turns, generation } = run.state as RunState;
  if (turns === 0) return;
  const prefix = generation ? INPUT_KEY : turnKey(0, 0);
  const stored = (await readValues((after) => run.range(prefix, after), decode))[0]?.[1];
  const first = generation ? (stored as Uint8Array) : payloadOf(stored as Turn);
  mustBeSameInput({ workflow, id, input }, first, decode);
}

function mustBeSameInput({ workflow, id, input }: Start, first: Uint8Array, decode: Decode): void {
  if (
    Buffer.compare(first, input) === 0 ||
    isSameInput(decode(first), decode(input), (part) => encode('the input', part))
  )
    return;
  throw idConflict(workflow, id, 'exists with another input');
}
