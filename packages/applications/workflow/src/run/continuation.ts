/**
 * Continue-as-new. The next generation of a run has its own range of the collection. The unused events are copied there,
 * in several saves if they are large. One save then switches over, and a reminder deletes the old range.
 */

import type { EntityContext } from '@troupe/entity';
import { assertDefined } from '@troupe/protocol';
import type { Execution } from '../execution/execution.ts';
import { bytesOf, type EventInput, payloadOf, type Turn } from '../history.ts';
import { deleteValue, INPUT_KEY, OUTPUT_KEY, prefixOf, sizeOfTurn, turnKey } from '../items.ts';
import type { RunState } from '../run-state.ts';
import type { Run } from './run.ts';
import { giveUp } from './steps.ts';

/** The delay before the old generations are deleted, in milliseconds. */
const SWEEP_DELAY = 500;

/** Returns the turns of the events that the function has not used or not been given, in order. */
export function unreadEvents({ state, memory }: Run, execution: Execution): number[] {
  const events = execution.operations.unusedEvents();
  for (let index = Math.max(state.applied, execution.turns); index < state.turns; index++)
    if (memory.turns?.[index]?.input.type === 'event') events.push(index);
  return events;
}

export function endGeneration(run: Run, execution: Execution, input: Uint8Array): void {
  const { state } = run;
  const events = unreadEvents(run, execution);
  for (const each of [...state.pending]) giveUp(run, each, undefined);
  state.next = { input, events, copied: 0 };
}

export function continueAsNew(run: Run, turns: readonly Turn[]): void {
  const { state, ctx, memory } = run;
  const next = assertDefined(state.next, 'the input of the next generation');
  const generation = (state.generation ?? 0) + 1;
  const events = next.events.map((index, position): Turn => {
    const { at, input } = turns[index] as Turn;
    // An event starts at most one run. Otherwise a function that never reads it would run without end.
    return { at, input: next.isNewRun && position === 0 ? { ...(input as EventInput), begin: undefined } : input };
  });
  run.continueIn(0);
  for (const event of events.slice(next.copied)) {
    if (run.isFull) return;
    ctx.items.put(turnKey(generation, ++next.copied), event);
    run.written += sizeOfTurn(event);
  }
  run.writeTurns();
  const start: Turn = { at: run.now, input: { type: 'start', value: next.input } };
  ctx.items.put(turnKey(generation, 0), start);
  if (generation === 1) ctx.items.put(INPUT_KEY, payloadOf(turns[0]));
  memory.turns = [start, ...events];
  memory.execution = undefined;
  state.generation = generation;
  state.turns = run.saved = memory.turns.length;
  state.entries = events.length;
  state.bytes = memory.turns.reduce((sum, turn) => sum + bytesOf(turn.input), 0);
  state.applied = 0;
  state.next = state.backlog = state.retriedTurns = state.hasFailedStep = undefined;
  if (next.isNewRun) deleteValue(ctx.items, OUTPUT_KEY);
  run.count(next.isNewRun ? 'started' : 'continued');
  if (!ctx.reminders().some(({ name }) => name === 'sweep')) ctx.remind('sweep', SWEEP_DELAY);
}

/** Deletes a page of the earlier generations. */
export async function sweep({ generation }: RunState, _none: undefined, ctx: EntityContext): Promise<void> {
  const page = await ctx.items.range({ before: prefixOf(generation) });
  for (const [key] of page) ctx.items.delete(key);
  if (page.length > 0) ctx.remind('sweep', 0);
}
