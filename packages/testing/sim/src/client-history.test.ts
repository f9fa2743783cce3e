import { defineModel, ILLEGAL, register } from '@troupe/check';
import type { Core, NodeId, RequestId, Shape } from '@troupe/protocol';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { type ClientHistory, clientHistory, isLinearizable, newHistory } from './client-history.ts';
import { coreRunnable, defineSimulation, explore, RandomChooser } from './index.ts';

type Register = Shape<{
  Options: { readonly nodes: readonly NodeId[] };
  State: { readonly nodes: readonly NodeId[]; value: number; readonly waiting: Map<number, RequestId>; asked: number };
  Message:
    | { readonly kind: 'read' | 'write'; readonly value: number; readonly asked: number }
    | { readonly kind: 'done'; readonly value: number; readonly asked: number }
    | { readonly kind: 'copy'; readonly value: number };
  Request: { readonly kind: 'read' | 'write'; readonly value: number };
  Reply: { readonly value: number };
}>;

/** A register whose first node holds the value and replicates it asynchronously. Reads of copies can be stale. */
const replicated = (reads: 'of the first' | 'of copies'): Core<Register> => ({
  name: 'replicated-register',
  init: ({ nodes }) => ({ nodes, value: 0, waiting: new Map(), asked: 0 }),
  step: (state, event, out) => {
    const [first] = state.nodes as [NodeId];
    if (event.kind === 'request' && event.id !== null) {
      const { kind, value } = event.request;
      if (kind === 'read' && reads === 'of copies') {
        out.reply(event.id, { value: state.value });
        return;
      }
      state.waiting.set(++state.asked, event.id);
      out.send(first, { kind, value, asked: state.asked });
    }
    if (event.kind !== 'message') return;
    const { message, from } = event;
    if (message.kind === 'write') {
      state.value = message.value;
      for (const node of state.nodes) if (node !== first) out.send(node, { kind: 'copy', value: message.value });
    }
    if (message.kind === 'copy') state.value = message.value;
    else if (message.kind !== 'done') out.send(from, { kind: 'done', value: state.value, asked: message.asked });
    else {
      const id = state.waiting.get(message.asked);
      if (id !== undefined) out.reply(id, { value: message.value });
    }
  },
});

const simulated = (reads: 'of the first' | 'of copies') =>
  defineSimulation<Register, ClientHistory>({
    name: 'replicated-register',
    core: replicated(reads),
    nodes: 3,
    options: (_self, nodes) => ({ nodes }),
    faults: { processes: { crashes: () => 0 }, links: { duplicatePerMille: 0, fifo: true } },
    safetyTicks: 300,
    clients: (world) => {
      for (const node of world.nodes) {
        const next = (value: number): void => {
          const kind = world.choose('what', 2) === 0 ? 'read' : 'write';
          world.after(1 + world.choose('pause', 20), () =>
            world.request(node, { kind, value }, () => next(value + 10)),
          );
        };
        next(world.nodes.indexOf(node) + 1);
      }
    },
    observer: clientHistory({
      call: ({ kind, value }) => (kind === 'read' ? { f: 'read' } : { f: 'write', value }),
      answer: ({ value }) => ({ type: 'ok', output: value }),
    }),
    finally: { linearizable: ({ observed }) => isLinearizable(observed, register({ initial: 0 })) },
    exploration: {
      nodes: 2,
      requests: ([first, other]) => [
        { node: first as NodeId, request: { kind: 'write', value: 1 } },
        { node: other as NodeId, request: { kind: 'read', value: 0 } },
        { node: other as NodeId, request: { kind: 'read', value: 0 } },
      ],
      fifo: true,
    },
  });

describe('client histories', () => {
  it('are linearizable in every interleaving if reads go to the primary', () => {
    expect(explore(simulated('of the first'))).toMatchObject({ verdict: 'holds' });
  });

  it('are not linearizable if reads go to copies, and the explorer names the read', () => {
    const { verdict, violation } = explore(simulated('of copies'));
    expect(verdict).toBe('violated');
    expect(violation?.why).toContain('read');
  });

  it('throw TROUPE_CHECK_UNDECIDED if the check runs out of memory', () => {
    const events = ['a', 'b'].map((process) => ({ type: 'invoke', process, input: { f: 'write', value: 1 } }) as const);
    const history = { ...newHistory(), events: [...events, { type: 'ok', process: 'a', output: null } as const] };
    expect(isLinearizable(history, register())).toBe(true);
    expect(() => isLinearizable(history, register(), 1)).toThrow(
      expect.objectContaining({ code: 'TROUPE_CHECK_UNDECIDED' }),
    );
  });

  it('reveal stale reads in seeded runs', async () => {
    const [right, wrong] = [coreRunnable(simulated('of the first')), coreRunnable(simulated('of copies'))];
    const found: (string | undefined)[] = [];
    for (let seed = 0; seed < repetitions(50); seed++) {
      expect((await right.run(new RandomChooser(seed))).violation).toBeUndefined();
      found.push((await wrong.run(new RandomChooser(seed))).violation?.property);
    }
    expect(found).toContain('linearizable');
  });

  it('can be checked against a custom model with its own input and output types', () => {
    type Input = { readonly f: 'write'; readonly value: number } | { readonly f: 'read' };
    const cell = defineModel<number, Input, number>({
      name: 'cell',
      init: () => 0,
      step: (now, input, output) => {
        if (input.f === 'write') return input.value;
        return output === undefined || output === now ? now : ILLEGAL;
      },
    });
    const simulation = {
      ...simulated('of the first'),
      finally: { linearizable: ({ observed }: { observed: ClientHistory }) => isLinearizable(observed, cell) },
    };
    expect(coreRunnable(simulation).run(new RandomChooser(1))).toMatchObject({ violation: undefined });
  });
});
