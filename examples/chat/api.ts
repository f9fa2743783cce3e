/** What pages and scripts may do. */
import { hash } from 'node:crypto';
import type { System } from 'troupe';
import { createGateway } from 'troupe/web';
import { z } from 'zod';
import { Room } from './room.ts';

const Post = z.object({ author: z.string().min(1).max(32), text: z.string().min(1).max(1_000) });

export type Api = ReturnType<typeof createApi>;

export const createApi = (system: System) =>
  createGateway(system, {
    // Each browser makes up a secret, whose hash is the user's id. A real service would check a session here.
    authenticate: ({ headers: { authorization } }) =>
      authorization ? { id: hash('sha256', authorization).slice(0, 32) } : undefined,
    routes(expose) {
      const room = expose.entity(Room, ({ user, key }) => !key.startsWith('private-') || key === `private-${user.id}`);
      return { room: { post: room.ask('post', Post), messages: room.events() } };
    },
  });
