import { expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';
import { mainOf, type Program } from './correct-programs.fixture.ts';

const program: Program = {
  create: () => ({ total: 0 }),
  apply(state, amount) {
    state.total += amount;
    return () => {};
  },
  query: ({ total }) => total,
};

const ENGINES = ['raft', 'paxos', 'pbft'].flatMap((name) => [`a machine on ${name}`, `a table on ${name}`]);

it.each(ENGINES)('a command of %s whose result cannot be stored has the kind outcome-unknown', async (engine) => {
  await simulateProcesses({ processes: { host: mainOf(engine, program) } }, async (world) => {
    await world.whenUp('host');
    await expect(world.call('host', ({ write }) => write(5))).rejects.toMatchObject({ kind: 'outcome-unknown' });
    expect(await world.call('host', ({ read }) => read(0))).toBe(5);
  });
});
