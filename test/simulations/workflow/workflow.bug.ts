/** Injected bugs, which the simulator must find. */

import type { Turn } from '../../../packages/applications/workflow/src/history.ts';
import { type MutationBug, mutationBug } from '../../mutations.ts';

export const bugs: readonly MutationBug[] = [
  mutationBug('workflow-1', 'a replay delivers results in the order of the calls', {
    'workflow/src/run/turns.ts': [
      'turns.slice(execution.turns, run.state.applied)',
      'inOrderOfCalls(turns.slice(execution.turns, run.state.applied))',
      `import { inOrderOfCalls } from '${import.meta.url}';`,
    ],
  }),
  mutationBug('workflow-2', 'an event that arrives before its wait is dropped', {
    'workflow/src/execution/ordered-events.ts': [
      'void {\n    \u00abthis.takeBack(name, event)\u00bb',
      'this.waits.size > 0 && this.takeBack(name, event)',
    ],
    'workflow/src/legacy/lent-events.ts': [
      'channel.events.push(event)',
      'channel.waits.size > 0 && channel.events.push(event)',
    ],
  }),
  mutationBug('workflow-3', 'a step that failed or was aborted is not compensated', {
    'workflow/src/run/steps.ts': ['pending.starts <= (isRejected ? 1 : 0)', 'true'],
  }),
  mutationBug('workflow-4', 'compensation begins with the earliest step', {
    'workflow/src/run/compensation.ts': [
      '\u00abundoable(run, turns)\u00bb.findLast',
      'undoable(run, turns).toReversed()',
    ],
  }),
  mutationBug('workflow-5', 'no reminder resumes a step after a crash', {
    'workflow/src/run/steps.ts': ['leasedUntil = now } of \u00abstate.pending.filter(isInFlight)\u00bb', '[]'],
  }),
  mutationBug('workflow-6', 'a repeated start is recorded again', {
    'workflow/src/run/handlers.ts': [
      'beginAgain(name, state, message, ctx)',
      'change(state, ctx, (run) => begin(run, message))',
    ],
  }),
  mutationBug('workflow-7', 'the decisions of the last turn before a retry are not stored', {
    'workflow/src/run/turns.ts': ['index < run.saved', 'index < run.saved - 1'],
  }),
  mutationBug('workflow-8', 'a wait that has lost a race keeps its event', {
    'workflow/src/execution/ordered-events.ts': ['else \u00abthis.operations.withdraw(wait)\u00bb', 'undefined'],
    'workflow/src/legacy/lent-events.ts': ['this.passesOver(event.borrower)', 'false'],
  }),
  mutationBug('workflow-9', 'continue-as-new drops the unused events', {
    'workflow/src/run/continuation.ts': ['events = \u00abunreadEvents(run, execution)\u00bb', '[]'],
  }),
  mutationBug('workflow-10', 'a concurrency limit admits one run too many', {
    'workflow/src/slots.ts': ['state.limit - state.held', 'state.limit - state.held + 1'],
  }),
  mutationBug('workflow-11', 'an event that arrives during the last step is dropped', {
    'workflow/src/run/ending.ts': [
      "input !== undefined && state.status !== 'cancelled' && !awaitsFetch(state)",
      'false',
    ],
  }),
];

/** Swaps the inputs of neighbouring turns whose operations ended out of order. */
export function inOrderOfCalls(recorded: readonly Turn[]): Turn[] {
  const turns = [...recorded];
  for (let at = 1; at < turns.length; at++) {
    const [a, b] = [turns[at - 1] as Turn, turns[at] as Turn];
    if (a.input.type === 'outcome' && b.input.type === 'outcome' && a.input.index > b.input.index)
      turns.splice(at - 1, 2, { ...a, input: b.input }, { ...b, input: a.input });
  }
  return turns;
}
