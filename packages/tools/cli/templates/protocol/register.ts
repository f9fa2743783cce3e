/**
 * A linearizable register without a leader. It works while a majority is up.
 *
 * @paper Attiya, Bar-Noy and Dolev: Sharing memory robustly in message-passing systems (1995)
 */
import { defineProtocol, protocol } from 'troupe/compose';

type Entry = { time: number; writer: string; value: unknown };

const newer = (a: Entry, b: Entry): Entry => (b.time > a.time || (b.time === a.time && b.writer > a.writer) ? b : a);

export const abd = protocol({
  name: 'abd',
  init: () => ({ entry: { time: 0, writer: '', value: null } as Entry }),
  reads: { get: (state) => state.entry },
  writes: { set: (state, entry: Entry) => void (state.entry = newer(state.entry, entry)) },
  on: {
    *read({ majority }) {
      const entry = (yield* majority.get()).reduce(newer);
      // Without this, a later read could miss a write that this one has seen.
      yield* majority.set(entry);
      return entry.value;
    },
    *write({ majority, id }, value: unknown) {
      const { time } = (yield* majority.get()).reduce(newer);
      yield* majority.set({ time: time + 1, writer: id, value });
    },
  },
  rebuild: (others) => ({ entry: others.map(({ entry }) => entry).reduce(newer) }),
});

export const Register = defineProtocol(import.meta, 'Register', abd);
