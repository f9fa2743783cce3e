/**
 * Reliable broadcast among members of which fewer than a third may lie. If a correct member delivers a value for an id,
 * every correct member delivers the same one. Members may also crash and restart.
 *
 * @paper Bracha: Asynchronous Byzantine agreement protocols (1987)
 */
import { defineProtocol, protocol } from 'troupe/compose';

export type Vote = { phase: 'initial' | 'echo' | 'ready'; id: string; value: number };

export const bracha = protocol({
  name: 'bracha',
  init: () => ({
    heard: new Map<string, Map<string, number>>(),
    sent: new Map<string, Vote>(),
    delivered: new Map<string, number>(),
  }),
  reads: { sent: (state) => [...state.sent.values()], delivered: (state) => [...state.delivered.values()] },
  writes: {
    // Counts each member's first vote, and returns the votes that this member now casts.
    vote: ({ heard, sent, delivered }, votes: Vote[], { from, nodes }) =>
      votes.flatMap(({ phase, id, value }): Vote[] => {
        const voters = heard.get(`${phase} ${id}`) ?? new Map<string, number>();
        if (voters.has(from) || (phase === 'initial' && !id.startsWith(`${from}/`))) return [];
        heard.set(`${phase} ${id}`, voters.set(from, value));
        const count = [...voters.values()].filter((each) => each === value).length;
        const f = Math.floor((nodes.length - 1) / 3);
        if (phase === 'ready' && count > 2 * f) delivered.set(id, value);
        const next: Vote = { phase: phase === 'initial' ? 'echo' : 'ready', id, value };
        const isDue = count > { initial: 0, echo: (nodes.length + f) / 2, ready: f }[phase];
        if (!isDue || sent.has(`${next.phase} ${id}`)) return [];
        sent.set(`${next.phase} ${id}`, next);
        return [next];
      }),
  },
  upon: {
    vote({ send, nodes }, _, { result }) {
      if (result.length > 0) send(nodes).vote(result);
    },
  },
  *start({ send, nodes, local }) {
    send(nodes).vote(yield* local.sent());
  },
  on: {
    *add({ send, nodes, id, until }, value: number) {
      send(nodes).vote([{ phase: 'initial', id, value }]);
      yield* until((state) => state.delivered.has(id));
    },
    read: ({ local }) => local.delivered(),
  },
});

export const Bracha = defineProtocol(import.meta, 'Bracha', bracha);
