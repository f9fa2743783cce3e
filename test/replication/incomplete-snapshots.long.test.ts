/** A periodic snapshot that omits a field is noticed, and a crash does not lose that field. */
import { describe, expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';
import { type Any, INTERVAL, mainOf, type Program } from './correct-programs.fixture.ts';

const BANNED = -1;

/** JSON stores a set as an empty object. */
const users: Program = {
  create: () => ({ count: 0, banned: new Set() }),
  apply: (state, amount) => void (amount === BANNED ? state.banned.add('mallory') : state.count++),
  query: ({ count, banned, region }) => [count, banned.size, region ?? null],
  snapshot: (state) => Buffer.from(JSON.stringify(state)),
  restore(data) {
    const { count, banned } = JSON.parse(Buffer.from(data).toString());
    return { count, banned: new Set(Object.values(banned)) };
  },
};

/** Bans a user between two runs of writes, kills the group, and reads through the next program. */
async function crash(engine: string, program: Program, writes: readonly [number, number], next = program) {
  let answer: unknown;
  let health = '';
  const { logs } = await simulateProcesses({ processes: { host: mainOf(engine, program) } }, async (world) => {
    await world.whenUp('host');
    await world.call('host', async ({ write }) => {
      for (const amount of [...Array(writes[0]).fill(1), BANNED, ...Array(writes[1]).fill(1)]) await write(amount);
    });
    await world.sleep(500);
    health = JSON.stringify(await world.call('host', ({ system }) => system.health()));
    world.kill('host');
    await world.upgrade('host', mainOf(engine, next));
    answer = await world.call('host', ({ read }) => read(0));
  });
  return { answer, health, log: JSON.stringify(logs) };
}

describe.each(['raft', 'paxos', 'pbft'])('a machine on %s', { timeout: 60_000 }, (protocol) => {
  const engine = `a machine on ${protocol}`;

  it.each([0, 2 * INTERVAL])('keeps an omitted field that is filled after %i writes', async (before) => {
    const { answer, health, log } = await crash(engine, users, [before, 3 * INTERVAL]);
    expect(answer).toEqual([before + 3 * INTERVAL, 1, null]);
    expect(log).toMatch(/does not restore the state.*state\.banned|state\.banned.*does not restore the state/);
    expect(JSON.parse(health)).toMatchObject({ isHealthy: true });
  });

  it('reports nothing for a complete snapshot', async () => {
    const complete = { ...users, snapshot: (state: Any) => users.snapshot?.({ ...state, banned: [...state.banned] }) };
    const { answer, log } = await crash(engine, complete as Program, [0, 3 * INTERVAL]);
    expect(answer).toEqual([3 * INTERVAL, 1, null]);
    expect(log).not.toContain('does not restore');
  });
});

it('runs a restore that was edited to add a field', async () => {
  const edited: Program = {
    ...users,
    restore: (data) => Object.defineProperty(users.restore?.(data), 'region', { value: 'eu' }),
  };
  const { answer } = await crash('a machine on raft', users, [0, 3 * INTERVAL], edited);
  expect(answer).toEqual([3 * INTERVAL, 0, 'eu']);
});

it.each(['raft', 'paxos'])('%s keeps its log for one more period if the state cannot be copied', async (protocol) => {
  class Users {}
  const inClass = (state: object) => Object.assign(new Users(), state);
  const program: Program = {
    ...users,
    create: () => inClass(users.create()),
    restore: (data) => inClass(users.restore?.(data)),
  };
  const { answer, health } = await crash(`a machine on ${protocol}`, program, [0, INTERVAL - 2]);
  expect(answer).toEqual([INTERVAL - 2, 1, null]);
  expect(health).toContain('keeps its log, because its snapshot does not restore its state. state.banned');
});
