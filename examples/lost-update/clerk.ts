/** Clerks that increment a shared counter. */
import { defineActor, type Ref } from 'troupe';

export interface BookProtocol {
  read(): number;
  write(value: number): void;
  add(by: number): void;
}

export const Book = defineActor(import.meta, 'Book', {
  init: () => ({ value: 0 }),
  on: {
    read: (state) => state.value,
    write(state, value: number) {
      state.value = value;
    },
    add(state, by: number) {
      state.value += by;
    },
  },
});

export const Clerk = defineActor(import.meta, 'Clerk', {
  init: (book: Ref<BookProtocol>) => ({ book }),
  on: {
    /** Increments with one message, which is atomic. */
    async count({ book }) {
      await book.ask.add(1);
    },
    /** Deliberately wrong: another clerk can write between the read and the write. */
    async countByHand({ book }) {
      await book.ask.write((await book.ask.read()) + 1);
    },
  },
});
