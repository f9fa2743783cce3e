import { defineCore } from 'troupe';
import { type Mutex, mutex } from './mutex.ts';

/** Runs the core as an actor. If a caller has given up by the time it may enter, the member leaves on its behalf. */
export const Member = defineCore(import.meta, 'Member', mutex, {
  unheard: (reply): Mutex['Request'] | undefined =>
    reply.kind === 'entered' ? { kind: 'leave', fence: reply.fence } : undefined,
});
