/** Injected bugs, which the simulator must find. Each replaces one of the rules that the shipped code calls. */

import { currentProcess } from '@troupe/actors/host';
import type { SimulatedProcess } from '@troupe/sim';
import type { Turn } from '../history.ts';
import { RULES, type Rules } from '../rules.ts';
import type { Observer } from './observer.ts';
import simulation, { main } from './workflow.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly inject: () => typeof simulation;
}

export const bugs: readonly Bug[] = [
  bug('workflow-1', 'a replay delivers results in the order of the calls', { replayOrder: inOrderOfCalls as never }),
  bug('workflow-2', 'an event that arrives before its wait is dropped', { keepsEarlyEvent: () => false }),
  bug('workflow-3', 'a step that failed or was aborted is not compensated', { mayHaveEffect: () => false }),
  bug('workflow-4', 'compensation begins with the earliest step', { nextToUndo: (steps) => steps[0] }),
  bug('workflow-5', 'no reminder resumes a step after a crash', { setsWatchdog: () => false }),
  bug('workflow-6', 'a repeated start is recorded again', { isRepeatedStart: () => false }),
  bug('workflow-7', 'the decisions of the last turn before a retry are not stored', {
    storesDecisionsApart: (turn, saved) => turn < saved - 1,
  }),
  bug('workflow-8', 'a wait that has lost a race keeps its event', { takesBackEvent: () => false }),
  bug('workflow-9', 'continue-as-new drops the unused events', { carriesEvents: () => false }),
  bug('workflow-10', 'a concurrency limit admits one run too many', { freeSlots: (limit, held) => limit - held + 1 }),
  bug('workflow-11', 'an event that arrives during the last step is dropped', { startsNextRun: () => false }),
];

/** Swaps the inputs of neighbouring turns whose operations ended out of order. */
function inOrderOfCalls(recorded: readonly Turn[]): Turn[] {
  const turns = [...recorded];
  for (let at = 1; at < turns.length; at++) {
    const [a, b] = [turns[at - 1] as Turn, turns[at] as Turn];
    if (a.input.type === 'outcome' && b.input.type === 'outcome' && a.input.index > b.input.index)
      turns.splice(at - 1, 2, { ...a, input: b.input }, { ...b, input: a.input });
  }
  return turns;
}

/** The rules of the simulated processes that have a bug. All other code keeps the original ones. */
const faulty = new WeakMap<object, Partial<Rules>>();
const original = { ...RULES };

function bug(id: string, what: string, rules: Partial<Rules>): Bug {
  const faultyMain = (process: SimulatedProcess<Observer>): ReturnType<typeof main> => {
    faulty.set(currentProcess()?.launcher as object, rules);
    return main(process);
  };
  const inject = (): typeof simulation => {
    for (const name of Object.keys(rules) as (keyof Rules)[])
      Object.defineProperty(RULES, name, {
        get: () => faulty.get(currentProcess()?.launcher as object)?.[name] ?? original[name],
      });
    return { ...simulation, processes: { a: faultyMain, b: faultyMain } };
  };
  return { id, what, inject };
}
