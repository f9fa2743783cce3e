/** An actor for each room. A room starts on first use, and stops when it has not been looked up for a while. */

import { defineActor, type RefOf } from 'troupe';
import { Room } from './room.ts';

export const Rooms = defineActor(import.meta, 'Rooms', {
  init: (idle: number) => ({ idle, rooms: new Map<string, RefOf<typeof Room>>() }),
  supervision: { intensity: Number.MAX_SAFE_INTEGER }, // a failing room never ends the others,
  rejects: () => true, // and neither does a room that cannot start
  on: {
    async get({ idle, rooms }, name: string, ctx) {
      const options = { spread: true, restart: 'permanent', backoff: { min: 20 } } as const;
      const room = rooms.get(name) ?? (await ctx.spawn(Room, undefined, options));
      rooms.set(name, room);
      ctx.after(idle, 'expire', name, { name });
      return room;
    },
    async expire({ rooms }, name: string, ctx) {
      const room = rooms.get(name);
      rooms.delete(name);
      if (room !== undefined) await ctx.stop(room);
    },
  },
});
