/** A chat room. There is one entity for each room name, and its event log is the room's history. */
import { defineEntity, eventLog } from 'troupe/entity';

interface Post {
  readonly author: string;
  readonly text: string;
}

export const Room = defineEntity(import.meta, 'Room', {
  init: () => ({}),
  eventLog: eventLog<Post & { readonly sentAt: number }>({ keep: 10_000 }),
  on: {
    post(_state, post: Post, ctx) {
      ctx.append({ ...post, sentAt: ctx.now() });
    },
  },
});
