/** Keeps the successes that a failed write did not store, so that the next session stores them instead of repeating them. */
import type { AttemptOutcome, Invocation, OrchestratorState, Phase, SagaRecord, StepRecord } from '../index.ts';

export class UnwrittenOutcomes {
  #outcomes = new Map<string, AttemptOutcome>();

  /** Collects the successes of a session that has ended, and drops earlier ones that are no longer needed. */
  collect({ runs }: OrchestratorState): void {
    const outcomes = new Map<string, AttemptOutcome>();
    for (const { latest, stored } of runs.values())
      stored?.steps.forEach(({ status }, index) => {
        if (status !== 'running' && status !== 'compensating') return;
        const key = keyOf(stored, index, status === 'running' ? 'action' : 'compensation');
        const outcome = successOf(status, latest.steps[index] as StepRecord) ?? this.#outcomes.get(key);
        if (outcome !== undefined) outcomes.set(key, outcome);
      });
    this.#outcomes = outcomes;
  }

  find({ saga, step, phase }: Invocation): AttemptOutcome | undefined {
    return this.#outcomes.size === 0 ? undefined : this.#outcomes.get(keyOf(saga, step, phase));
  }
}

/** The start time distinguishes a saga from a forgotten one with the same id. */
function keyOf({ id, startedAt }: SagaRecord, step: number, phase: Phase): string {
  return `${startedAt} ${step} ${phase} ${id}`;
}

function successOf(
  stored: 'running' | 'compensating',
  { status, result, error }: StepRecord,
): AttemptOutcome | undefined {
  if (stored === 'compensating') return status === 'compensated' ? { kind: 'succeeded', result: null } : undefined;
  if (status !== 'completed' && result === null) return undefined;
  return status === 'completed' && error !== null ? { kind: 'unstorable', error } : { kind: 'succeeded', result };
}
