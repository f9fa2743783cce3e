/** The entity of the simulation, which appends ids to a list, and the actor that receives its tells. */
import { type Definition, defineActor, type Ref } from '@troupe/actors';
import { defineEntity, type EntityDefinition } from '../index.ts';

/** Reports that the entity with this key has appended an id. */
export interface Report {
  readonly key: string;
  readonly id: string;
}

export interface Append {
  readonly id: string;
  readonly witness: Ref<{ report(report: Report): undefined }>;
  /** How long the handler awaits after it has changed the state and sent its tell, in ticks. */
  readonly sleep: number;
  /** Whether the handler throws in the end. */
  readonly fails: boolean;
  /** The delay of a reminder to set, in ticks, or 0 for none. */
  readonly remind: number;
}

export interface JournalState {
  readonly ids: string[];
  /** The ids whose reminders have fired. */
  readonly reminded: string[];
}

export const HANDLER_FAILED = 'The handler failed on request.';

export const Journal: EntityDefinition<{
  append(append: Append): Promise<string>;
  read(): JournalState;
  ring(id: string): void;
}> = defineEntity(import.meta, 'Journal', {
  init: (): JournalState => ({ ids: [], reminded: [] }),
  // Short enough that entities are passivated between calls.
  idle: 40,
  readOnly: ['read'],
  on: {
    async append(state, { id, witness, sleep, fails, remind }: Append, ctx) {
      state.ids.push(id);
      witness.tell.report({ key: ctx.key, id });
      if (remind > 0) ctx.remind('ring', remind, { name: id, payload: id });
      if (sleep > 0) await ctx.sleep(sleep);
      if (fails) throw new Error(HANDLER_FAILED);
      return state.ids.join('');
    },
    read: (state) => state,
    ring: (state, id: string) => void state.reminded.push(id),
  },
});

export const Witness: Definition<[], { reports: Report[] }, { report(report: Report): undefined }> = defineActor(
  import.meta,
  'Witness',
  {
    init: () => ({ reports: [] as Report[] }),
    on: { report: (state, report: Report) => void state.reports.push(report) },
  },
);
