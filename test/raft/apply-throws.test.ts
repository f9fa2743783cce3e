import { defineRaft, plainFromBytes, plainToBytes, start } from 'troupe/raft';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';

const Fragile = defineRaft(import.meta, 'Fragile', {
  create: () => ({ count: 0 }),
  apply(state, command: string): number {
    if (command === 'poison') throw new RangeError('cannot digest this');
    return ++state.count;
  },
  query: (state, _query: null) => state.count,
  snapshot: (state) => plainToBytes(state),
  restore: (data) => plainFromBytes(data) as { count: number },
});

it('tells callers what a machine’s apply threw', async () => {
  await using system = testSystem();
  const handle = await start(system, {
    machine: Fragile,
    nodes: { a: 'main', b: 'main', c: 'main' },
    storage: 'memory',
  });
  const outcomeOf = async (command: string, milliseconds: number): Promise<unknown> => {
    let outcome: unknown = 'pending';
    const record = (value: unknown): void => {
      outcome = value;
    };
    handle.propose(command, { timeout: 2_000 }).then(record, record);
    await system.advance(milliseconds);
    return outcome;
  };
  expect(await outcomeOf('fine', 1_000)).toBe(1);
  expect(await outcomeOf('poison', 10)).toMatchObject({
    code: 'TROUPE_RAFT_APPLY_FAILED',
    cause: { name: 'RangeError', message: 'cannot digest this' },
  });
  // The command is in the log, so the members crash on it again.
  expect(await outcomeOf('later', 2_100)).toMatchObject({ message: expect.stringContaining('cannot digest this') });
});
