/** Stands in for a web server that keeps its users' sessions in the store. */
import { defineActor } from 'troupe';
import { attach } from 'troupe/dht';
import { isTroupeError } from 'troupe/protocol';

export interface Session {
  readonly user: string;
  /** The number of the user's latest request. */
  readonly request: number;
}

export const WebServer = defineActor(import.meta, 'WebServer', {
  init: () => ({}),
  on: {
    /** Saves the sessions and returns, for each, whether the store acknowledged it. */
    async save(_state, sessions: readonly Session[], ctx) {
      const store = await attach<Session>(ctx, { name: 'sessions' });
      const saved = sessions.map((session) =>
        store.put(session.user, session).then(
          () => true,
          (error: unknown) => {
            if (isTroupeError(error, 'TROUPE_DHT_OUTCOME_UNKNOWN') || isTroupeError(error, 'TROUPE_DHT_UNAVAILABLE')) {
              return false;
            }
            throw error;
          },
        ),
      );
      return await Promise.all(saved);
    },
  },
});
