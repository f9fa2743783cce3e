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

/** Keeps in its collection and its event log the ids that reminders and tells have delivered to it, in their order of arrival. */
export const Journal = entity.defineEntity(import.meta, 'Journal', {
  init: () => ({ count: 0, balance: 0 }),
  idle: IDLE,
  eventLog: entity.eventLog<number>(),
  views: { count: (state) => state.count },
  on: {
    note: (state, id: number, ctx) => note(state, id, ctx),
    remind: (_state, id: number, ctx) => ctx.remind('note', (id % 10) * 100, { name: `note-${id}`, payload: id }),
    credit(state, amount: number, ctx) {
      state.balance += amount;
      note(state, amount, ctx);
    },
    read: async (state, _none: undefined, ctx) => ({
      ...state,
      ids: (await ctx.items.range<number>({})).map(([, id]) => id),
    }),
  },
});

function note(
  state: { count: number },
  id: number,
  ctx: Pick<entity.EntityContext, 'items'> & { append(id: number): void },
): void {
  ctx.append(id);
  ctx.items.put(`${state.count++}`.padStart(6, '0'), id);
}

/** Pays journals with tells. The amount is the id that the journal notes. */
export const Sender = entity.defineEntity(import.meta, 'Sender', {
  init: () => ({ paid: [] as number[] }),
  idle: IDLE,
  on: {
    pay(state, { key, id }: { key: string; id: number }, ctx) {
      state.paid.push(id);
      ctx.tell(Journal, key).credit(id);
    },
    paid: (state) => state.paid,
  },
});

/** Holds one number. */
export const Register = entity.defineEntity(import.meta, 'Register', {
  init: () => ({ value: 0 }),
  idle: IDLE,
  on: {
    write: (state, value: number) => (state.value = value),
    /** Changes the value only if no number was skipped. */
    advance(state, next: number) {
      if (next === state.value + 1) state.value = next;
    },
    read: (state) => state.value,
  },
});

/** The keys of the registers that a `Ticker` advances. They are likely to be on different threads. */
export const TICKED = ['t0', 't1', 't2', 't3'];

/** Tells each of those registers the next number. */
export const Ticker = entity.defineEntity(import.meta, 'Ticker', {
  init: () => ({ sent: 0 }),
  on: {
    tick(state, _none: undefined, ctx) {
      state.sent++;
      for (const key of TICKED) ctx.tell(Register, key).advance(state.sent);
      return state.sent;
    },
  },
});
