import { defaultChooser } from '@troupe/sim';
import { createSystem } from 'troupe';
import { defineProcessSimulation, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import { Prober } from './fixtures/probe.ts';

const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'];

it.each([
  { threads: 'a minority of the threads', members: ['n1', 'n2'], options: {}, result: 'n3', exits: 2 },
  { threads: 'every thread', members: nodes, options: {}, result: 'unavailable', exits: 3 },
  { threads: 'the thread of its member', members: nodes, options: { member: 'n1' }, result: 'unavailable', exits: 3 },
])(
  'a repeatable request that ends $threads leaves all members running',
  async ({ members, options, result, exits }) => {
    const simulation = defineProcessSimulation({
      name: 'thread-exit',
      faults: false,
      processes: {
        a: async () => Prober.start(await createSystem({ nodes }), { nodes, storage: { directory: 'data' } }),
      },
      async run(world) {
        await world.whenUp('a');
        const reply = world.call('a', (handle) => handle.request({ kind: 'exit-read', members }, options));
        expect(await reply.catch(({ kind }) => kind)).toBe(result);
        for (const member of nodes)
          expect(await world.call('a', (handle) => handle.request({ kind: 'status' }, { member }))).toBe(member);
      },
    });
    const { violation, logs } = await runProcesses(simulation, defaultChooser);
    expect(violation?.message).toBeUndefined();
    expect(logs.filter(({ text }) => text === 'node exited')).toHaveLength(exits);
  },
);
