/**
 * Mutual exclusion without a coordinator. A client calls `acquire` and then `release` at one member, with a name of its
 * own. It releases also after an `acquire` that timed out or was aborted.
 *
 * It assumes that a member that crashes restarts, because every member must permit each entry. It also assumes that a
 * client crashes with its member, because the restart releases the lock.
 *
 * @paper Ricart and Agrawala: An optimal algorithm for mutual exclusion in computer networks (1981)
 */
import { defineProtocol, protocol } from 'troupe/compose';

export type Ticket = { time: number; member: string };

const isBefore = (a: Ticket, b: Ticket): boolean => a.time < b.time || (a.time === b.time && a.member < b.member);

export const mutex = protocol({
  name: 'ricart-agrawala',
  init: () => ({ clock: 0, tickets: new Map<string, Ticket>() }),
  writes: {
    want(state, client: string, { self }): Ticket {
      const ticket = state.tickets.get(client) ?? { time: ++state.clock, member: self };
      state.tickets.set(client, ticket);
      return ticket;
    },
    request: (state, { time }: Ticket) => void (state.clock = Math.max(state.clock, time)),
    release: (state, client: string) => void state.tickets.delete(client),
    releaseAll: (state) => state.tickets.clear(),
  },
  upon: {
    // The answer is the permission. It is deferred while this member has an earlier ticket.
    *request({ until }, ticket) {
      yield* until(({ tickets }) => !tickets.values().some((own) => isBefore(own, ticket)));
    },
  },
  start: ({ local }) => local.releaseAll(),
  on: {
    *acquire({ local, all }, client: string) {
      yield* all.request(yield* local.want(client));
    },
    release: ({ local }, client: string) => local.release(client),
  },
});

export const Mutex = defineProtocol(import.meta, 'Mutex', mutex);

/** Issues numbers from a counter whose read and write are separate calls. Only the lock makes them unique. */
export const numbers = protocol({
  name: 'numbers',
  uses: { mutex },
  init: () => ({ last: 0 }),
  reads: { get: (state) => state.last, issue: (): number => 0 },
  writes: { raise: (state, last: number) => (state.last = Math.max(state.last, last)) },
  upon: {
    // A client that gives up ends the generator in `on`, without `finally`. This one continues, and frees the lock.
    *issue({ mutex, at, id }) {
      try {
        yield* mutex.acquire(id);
        const number = (yield* at(0).get()) + 1;
        yield* at(0).raise(number);
        return number;
      } finally {
        yield* mutex.release(id);
      }
    },
  },
  on: { generate: ({ local }) => local.issue() },
});

export const Numbers = defineProtocol(import.meta, 'Numbers', numbers);
