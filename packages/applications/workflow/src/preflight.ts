/** Replays a stored run with new code. An execution only reports its commands, so no step runs and nothing is saved. */

import type { BareKernel } from '@troupe/actors/host';
import { decodeOn } from '@troupe/entity/extension';
import { optionsOf } from './define-workflow.ts';
import { storeError, unknownWorkflow } from './errors.ts';
import { Execution } from './execution/execution.ts';
import type { AnyWorkflow } from './flow.ts';
import { counterpart, entriesOf, type RunError, type Turn } from './history.ts';
import { prefixOf, readTurns, type StoredItems, storedRange } from './items.ts';
import { releasedRules } from './legacy/released-rules.ts';
import { isUnexpected } from './options.ts';
import { identityOf, type RunState } from './run-state.ts';

/** A stored run that has not ended. */
export interface StoredRun {
  readonly id: string;
  readonly state: RunState;
  readonly items: StoredItems;
}

/** What new code would do to a run. It is a warning if the deployment alone does not cause it. */
export interface RunFinding {
  readonly level: 'error' | 'warning';
  readonly message: string;
}

/** Resolves with undefined if the run would continue. @param workflows All that the new code runs. */
export async function tryRun(
  kernel: BareKernel,
  workflow: AnyWorkflow,
  workflows: readonly AnyWorkflow[],
  { id, state, items }: StoredRun,
): Promise<RunFinding | undefined> {
  // The run is continuing as new, and its history is never replayed again.
  if (state.next !== undefined) return undefined;
  const turns = await turnsOf(kernel, state, items);
  const rules = state.rules ?? releasedRules(state);
  const ignore = (): void => {};
  const execution = new Execution(workflow, {
    id,
    generation: state.generation ?? 0,
    identity: identityOf(workflow.name, id, state),
    rules,
    kernel,
    mustRun(child) {
      if (!workflows.some(({ name }) => name === child?.name)) throw unknownWorkflow(String(child?.name));
    },
    onProblem: ignore,
    onTakenBack: ignore,
    onUnhandled: ignore,
  });
  for (const turn of turns.slice(0, state.applied)) if (execution.problem === undefined) await execution.replay(turn);
  const uncompensated = missingCompensation(state, turns, execution);
  const found = (outcome: string, { step, message }: Pick<RunError, 'step' | 'message'>): RunFinding => ({
    level: state.parked === undefined ? 'error' : 'warning',
    message: `It ${state.parked ? 'is parked, and ' : ''}would ${outcome}${step === undefined ? '' : ` at '${step}'`}: ${message}`,
  });
  // A run that is being undone needs only its compensations.
  if (state.ending !== undefined) return uncompensated && found('park', uncompensated);
  for (const turn of turns.slice(state.applied))
    if (execution.problem === undefined && execution.end === undefined)
      await execution.apply(turn, turn.decisions?.at ?? turn.at);
  const { problem, end } = execution;
  if (problem !== undefined) return found('park', problem);
  if (end !== undefined && 'error' in end && isUnexpected(end.error)) {
    const parks = optionsOf(workflow)?.parksOn?.(end.error) ?? rules.parkOnError;
    return found(parks ? 'park' : 'fail', storeError(end.error));
  }
  return uncompensated && { ...found('park, if it had to be undone,', uncompensated), level: 'warning' };
}

async function turnsOf(kernel: BareKernel, state: RunState, items: StoredItems): Promise<Turn[]> {
  const decode = (bytes: Uint8Array): unknown => decodeOn(kernel, 'workflow', bytes);
  const prefix = prefixOf(state.generation);
  return await readTurns(storedRange(items, prefix, `${prefix}:`, decode), decode);
}

/** Finds an operation that has not been undone, and whose recorded compensation the code no longer has. */
function missingCompensation(
  { ending, pending }: RunState,
  turns: readonly Turn[],
  { operations }: Execution,
): Pick<RunError, 'step' | 'message'> | undefined {
  const isLeft = (index: number): boolean =>
    index < (ending?.undoneFrom ?? Infinity) || pending.some((each) => each.index === counterpart(index));
  const entry = entriesOf(turns).find(
    ({ needsCompensation, index = -1 }) =>
      needsCompensation && isLeft(index) && operations.all[index]?.action.compensate === undefined,
  );
  return entry && { step: entry.name, message: 'The code no longer has its compensation.' };
}
