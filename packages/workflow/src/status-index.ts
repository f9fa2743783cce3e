/**
 * Decides when the index of runs by status is complete. Each save of a run updates the index, but release 0.2 does not.
 * The first use therefore starts a pass over the records, and lists read all records until it has finished. A use
 * repeats the pass once a day, which repairs the index after a rollback.
 */

import type { BackgroundContext, EntityDefinition } from '@troupe/entity';
import { defineEntityIn, kernelOf } from '@troupe/entity/extension';
import { readStates } from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { type RunState, runRef, typeOf } from './run-state.ts';

const REPAIR_PERIOD = 24 * 3_600_000;

interface IndexProtocol {
  isComplete(): boolean;
  repaired(): void;
}

/** Its key is the workflow's name. */
export const StatusIndex: EntityDefinition<IndexProtocol> = defineEntityIn('workflow', import.meta, 'troupe.index', {
  init: (): { repairedAt?: number } => ({}),
  idle: 1_000,
  on: {
    isComplete({ repairedAt }, _none: undefined, ctx): boolean {
      const isDue = repairedAt === undefined || Math.abs(ctx.now() - repairedAt) > REPAIR_PERIOD;
      if (isDue && !ctx.hasBackground('repair')) ctx.background('repair', repair);
      return repairedAt !== undefined;
    },
    repaired(state, _none: undefined, ctx): void {
      state.repairedAt = ctx.now();
    },
  },
});

async function repair(task: BackgroundContext): Promise<void> {
  const [kernel, workflow] = [kernelOf(task), task.key];
  const reindex = (id: string): Promise<void> =>
    runRef(kernel, workflow, id)
      .ask.reindex()
      .catch((error: unknown) => {
        if (!isTroupeError(error, 'TROUPE_ENTITY_UNREADABLE')) throw error;
      });
  let after: string | undefined;
  do {
    task.signal.throwIfAborted();
    const { states, last } = await readStates<RunState>(kernel, typeOf(workflow), after);
    await Promise.all(states.filter(([, { indexed, status }]) => indexed !== status).map(([id]) => reindex(id)));
    after = last;
  } while (after !== undefined);
  await task.entity(StatusIndex, workflow).ask.repaired();
}
