/**
 * Decides when the index of runs by status is complete. Each save of a run updates the index, but release 0.2 does not.
 * On a store that it can open, the first use therefore starts a pass over the records, and lists read all records until
 * that has finished. A start with a lower retention also makes a pass, which applies it to the runs that have ended.
 */

import type { BareKernel } from '@troupe/actors/host';
import type { EntityDefinition } from '@troupe/entity';
import { defineEntityIn, kernelOf } from '@troupe/entity/extension';
import { readStates } from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { type RunState, runRef, typeOf } from './run-state.ts';

interface IndexProtocol {
  isComplete(none: undefined): boolean;
  /** Whether ended runs can have a longer retention than this one, which new runs get. */
  lowersRetention(retention: number): boolean;
  /** Ends a pass. `retention` is the longest that an ended run now has, if the pass has applied it. */
  repaired(retention: number | undefined): void;
}

/** Its key is the workflow's name. */
export const StatusIndex: EntityDefinition<IndexProtocol> = defineEntityIn('workflow', import.meta, 'troupe.index', {
  init: (): { repairedAt?: number; retention?: number } => ({}),
  idle: 1_000,
  on: {
    isComplete(state, _none: undefined, ctx): boolean {
      const { repairedAt } = state;
      if (repairedAt === undefined && !ctx.hasBackground('repair'))
        ctx.background('repair', (task) => repair(kernelOf(task), task.key, () => task.signal.aborted));
      return repairedAt !== undefined;
    },
    lowersRetention(state, retention: number): boolean {
      if (retention < (state.retention ?? Infinity)) return true;
      state.retention = retention;
      return false;
    },
    repaired(state, retention: number | undefined, ctx): void {
      if (retention !== undefined) state.retention = retention;
      state.repairedAt = ctx.now();
    },
  },
});

/** Makes a pass over the runs of a workflow, unless `isStopped` returns true first. */
export async function repair(
  kernel: BareKernel,
  workflow: string,
  isStopped: () => boolean,
  retention?: number,
): Promise<void> {
  let longest = retention;
  const visit = async (id: string, { indexed, status, endedAt }: RunState): Promise<void> => {
    const { ask } = runRef(kernel, workflow, id);
    if (indexed !== status) await ask.reindex();
    // During a deployment, the run's host can still have the earlier code. The next start then repeats the pass.
    if (longest !== undefined && endedAt !== undefined) longest = Math.max(await ask.applyRetention(), longest);
  };
  let after: string | undefined;
  do {
    if (isStopped()) return;
    const { states, last } = await readStates<RunState>(kernel, typeOf(workflow), after);
    await Promise.all(states.map(([id, state]) => visit(id, state).catch(skipUnreadable)));
    after = last;
  } while (after !== undefined);
  await StatusIndex.refOn(kernel as never, workflow).ask.repaired(longest);
}

function skipUnreadable(error: unknown): void {
  if (!isTroupeError(error, 'TROUPE_ENTITY_UNREADABLE')) throw error;
}
