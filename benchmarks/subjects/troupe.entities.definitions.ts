import { defineActor } from 'troupe';
import { defineEntity, type EntityDefinition, eventLog } from 'troupe/entity';

export const Counter = defineEntity(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: {
    increment: (state) => ++state.count,
    read: (state) => state.count,
  },
});

/** Increments counters of its own in turn. */
export const Incrementer = defineActor(import.meta, 'Incrementer', {
  init: (keys: number) => ({ keys, sent: 0 }),
  on: {
    /** Returns the number of correct replies. */
    async run(state, count: number, ctx) {
      const end = state.sent + count;
      let correct = 0;
      const client = async (): Promise<void> => {
        while (state.sent < end) {
          const n = state.sent++;
          const reply = await ctx.entity(Counter, `${ctx.node}-${n % state.keys}`).ask.increment();
          if (reply === Math.floor(n / state.keys) + 1) correct++;
        }
      };
      await Promise.all(Array.from({ length: 64 }, client));
      return correct;
    },
  },
});

export const Conversation = defineEntity(import.meta, 'Conversation', {
  init: () => ({ count: 0 }),
  on: {
    append(state, { text, times }: { text: string; times: number }, ctx) {
      for (let time = 0; time < times; time++) ctx.items.put(String(state.count++).padStart(10, '0'), text);
      return state.count;
    },
  },
});

export const Board = defineEntity(import.meta, 'Board', {
  init: () => ({ changes: 0, cards: [] as { id: number; text: string; by: string; at: Date }[] }),
  eventLog: eventLog<{ change: number; text: string }>({ keep: 1_000 }),
  views: { summary: ({ changes, cards }) => ({ change: changes, cards: cards.length }) },
  on: {
    fill(state, count: number) {
      for (let id = 0; id < count; id++)
        state.cards.push({ id, text: `Write the summary of the quarter, part ${id}`, by: 'ann', at: new Date(id) });
    },
    change: (state, text: string, ctx) => void ctx.append({ change: ++state.changes, text }),
  },
});

interface Totals {
  paid: number;
  received: number;
}

export const Account: EntityDefinition<{
  transfer(to: string): void;
  debit(to: string): void;
  credit(amount: number): void;
  read(): Totals;
}> = defineEntity(import.meta, 'Account', {
  init: (): Totals => ({ paid: 0, received: 0 }),
  on: {
    transfer(state, to: string, ctx) {
      state.paid++;
      ctx.tell(Account, to).credit(1);
    },
    debit: (state, _to: string) => void state.paid++,
    credit: (state, amount: number) => void (state.received += amount),
    read: (state) => state,
  },
});
