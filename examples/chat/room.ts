/** A chat room. There is one entity for each room name, and its state is the room's history. */
import { defineEntity } from 'troupe/entity';

/** The whole state is written with each change, so a room keeps only its latest messages. */
const HISTORY_MAX = 200;

export interface Post {
  readonly author: string;
  readonly text: string;
}

export interface Message extends Post {
  /** Counts from 1 within the room. */
  readonly number: number;
  readonly sentAt: number;
}

export const Room = defineEntity(import.meta, 'Room', {
  init: () => ({ messages: [] as Message[] }),
  on: {
    post({ messages }, { author, text }: Post, ctx) {
      messages.push({ number: (messages.at(-1)?.number ?? 0) + 1, sentAt: ctx.now(), author, text });
      if (messages.length > HISTORY_MAX) messages.shift();
    },
    /** Yields the saved messages whose number is above `after`, and then new messages as they are saved. */
    async *follow(_state, after: number, ctx) {
      let last = after;
      for await (const { messages } of ctx.changes()) {
        const unseen = messages.filter(({ number }) => number > last);
        last = unseen.at(-1)?.number ?? last;
        yield unseen;
      }
    },
  },
});
