/** The entities of the entity workload. */
import * as entity from '@troupe/entity';

/** Short, so that entities are passivated during a run. */
const IDLE = 300;

/** Counts the calls of `add`. */
export const Counter = entity.defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0, last: '' }),
  idle: IDLE,
  readOnly: ['peek'],
  on: {
    async add(state, { value, delay }: { value: string; delay: number }, ctx) {
      const count = state.count + 1;
      if (delay > 0) await ctx.sleep(delay);
      Object.assign(state, { count, last: value });
      return count;
    },
    addAndThrow(state) {
      state.count++;
      throw new RangeError('rolled back');
    },
    get: (state) => state.count,
    peek: (state) => state.count,
    async *counts(_state, _none: undefined, ctx) {
      for await (const { count } of ctx.changes()) yield count;
    },
  },
});

/** Lists the ids that reminders and tells have delivered to it. */
export const Journal = entity.defineEntity(import.meta, 'Journal', {
  init: () => ({ ids: [] as number[] }),
  idle: IDLE,
  on: {
    note: (state, id: number) => void state.ids.push(id),
    remind: (_state, id: number, ctx) => ctx.remind('note', (id % 10) * 100, { name: `note-${id}`, payload: id }),
    ids: (state) => state.ids,
  },
});

/** Tells a journal to note an id. */
export const Sender = entity.defineEntity(import.meta, 'Sender', {
  init: () => ({ sent: 0 }),
  idle: IDLE,
  on: {
    send(state, { key, id }: { key: string; id: number }, ctx) {
      state.sent++;
      ctx.entity(Journal, key).tell.note(id);
    },
  },
});
