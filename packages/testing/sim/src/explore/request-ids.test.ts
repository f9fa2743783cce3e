import type { AnyShape } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { defineSimulation, explore } from '../index.ts';

const echo = defineSimulation<AnyShape>({
  name: 'echo',
  core: {
    name: 'echo',
    init: ({ self }) => ({ self, pending: new Set() }),
    step({ self, pending }, event, out) {
      if (event.kind === 'message') pending.delete(event.message);
      if (event.kind !== 'request') return;
      pending.add(event.id);
      out.send(self, event.id);
    },
  },
  nodes: 2,
  options: (self) => ({ self }),
  finally: { 'nothing is pending': ({ nodes }) => nodes.every(({ state }) => state.pending.size === 0) },
  exploration: {
    nodes: 2,
    requests: (nodes) => nodes.map((node) => ({ node, request: null })),
    symmetry: (nodes) => nodes,
  },
});

it('request ids work as keys, and symmetry reduction renames them', async () => {
  expect(await explore(echo)).toMatchObject({ verdict: 'holds', states: 9 });
  expect(await explore(echo, { symmetry: true })).toMatchObject({ verdict: 'holds', states: 6 });
});
