import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as raft from 'troupe/raft';
import { defineProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { type Handle, PaxosList1, RaftList1 } from './protocols.fixture.ts';

const nodes = ['n1', 'n2', 'n3'];
const options = { nodes, storage: { directory: 'data', create: true } };
const mains: Record<string, () => Promise<Handle>> = {
  raft: async () => raft.start(await createSystem({ nodes }), { ...options, machine: RaftList1 }),
  paxos: async () => paxos.start(await createSystem({ nodes }), { ...options, machine: PaxosList1 }),
};
const reads: Record<string, (handle: Handle) => Promise<unknown>> = {
  'a linearizable read': (handle) => handle.read('exit'),
  'a stale read': (handle) => handle.read('exit', { consistency: 'stale' }),
  'a followed query': (handle) => handle.follow(() => 'exit').next(),
};

describe.each(Object.entries(mains))('%s', (_name, main) => {
  it.each(Object.entries(reads))('survives %s that ends its thread', async (_read, read) => {
    const simulation = defineProcessSimulation({
      name: 'thread-exit',
      faults: false,
      processes: { a: main },
      async run(world) {
        await world.whenUp('a');
        await world.call('a', (handle) => handle.propose('before'));
        await expect(world.call('a', read)).rejects.toMatchObject({
          kind: 'unavailable',
          message: expect.stringContaining('ends its thread'),
        });
        await world.call('a', (handle) => handle.propose('after'));
        expect(await world.call('a', (handle) => handle.read('all'))).toEqual(['before', 'after']);
      },
    });
    const { violation, logs } = await runProcesses(simulation, new RandomChooser(1));
    expect(violation?.message).toBeUndefined();
    expect(logs.filter(({ text }) => text === 'node exited')).toHaveLength(3);
  });
});
