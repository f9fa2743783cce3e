import { defineActor, type RefOf } from 'troupe';

/** An actor handles one message at a time, so its state needs no lock. */
export const Counter = defineActor(import.meta, 'Counter', {
  init: () => ({ count: 0 }),
  on: {
    add: (state, by: number) => (state.count += by),
    get: (state) => state.count,
  },
});

/** Counts the words of a text on its own thread, and adds them to a shared counter. */
export const Reader = defineActor(import.meta, 'Reader', {
  init: (counter: RefOf<typeof Counter>) => ({ counter }),
  on: {
    async read({ counter }, text: string) {
      const words = text.match(/\S+/g)?.length ?? 0;
      await counter.ask.add(words);
      return words;
    },
  },
});
