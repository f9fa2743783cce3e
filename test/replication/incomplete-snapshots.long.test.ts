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

it.each(['raft', 'paxos', 'pbft'])('a large machine on %s keeps an omitted field', async (protocol) => {
  const padding = 'x'.repeat(5 << 20);
  const program: Program = {
    ...users,
    create: () => ({ ...users.create(), padding }),
    restore: (data) => ({ ...users.restore?.(data), padding }),
  };
  const { answer, log } = await crash(`a machine on ${protocol}`, program, [0, INTERVAL + 2]);
  expect(answer).toEqual([INTERVAL + 2, 1, null]);
  expect(log).toContain('state.banned');
});

describe('a machine with private fields', () => {
  class Users {
    count = 0;
    readonly #banned: Set<string>;
    #label: string | undefined;
    constructor(banned: string[] = []) {
      this.#banned = new Set(banned);
    }
    get banned(): Set<string> {
      return this.#banned;
    }
    label(): string {
      return (this.#label ??= `${this.count} users`);
    }
  }
  const omitting: Program = {
    ...users,
    create: () => new Users(),
    restore: (data) => Object.assign(new Users(), JSON.parse(Buffer.from(data).toString())),
  };
  const complete: Program = {
    ...omitting,
    snapshot: ({ count, banned }) => Buffer.from(JSON.stringify([count, ...banned])),
    restore(data) {
      const [count, ...banned] = JSON.parse(Buffer.from(data).toString());
      return Object.assign(new Users(banned), { count });
    },
  };

  it.each([
    ['raft', 0],
    ['raft', 2 * INTERVAL],
    ['paxos', 0],
  ])('on %s keeps its log and degrades health, if one is omitted after %i writes', async (protocol, before) => {
    const { answer, health } = await crash(`a machine on ${protocol}`, omitting, [before, INTERVAL - 2]);
    expect(answer).toEqual([before + INTERVAL - 2, 1, null]);
    expect(health).toContain('keeps its log, because its snapshot does not restore its state. state.#banned');
  });

  it('on pbft logs an error if one is omitted', async () => {
    const { log } = await crash('a machine on pbft', omitting, [0, INTERVAL]);
    expect(log).toMatch(/state\.#banned.*cannot keep the data that its checkpoints omit/);
  });

  it.each(['raft', 'pbft'])('on %s reports nothing for a complete snapshot', async (protocol) => {
    const { answer, log } = await crash(`a machine on ${protocol}`, complete, [0, 3 * INTERVAL]);
    expect(answer).toEqual([3 * INTERVAL, 1, null]);
    expect(log).not.toContain('does not restore');
  });

  it.each(['raft', 'pbft'])(
    'on %s keeps serving, and ends healthy, if reads fill a private cache',
    async (protocol) => {
      const main = mainOf(`a machine on ${protocol}`, { ...complete, query: (state) => state.label() });
      await simulateProcesses({ processes: { host: main } }, async (world) => {
        await world.whenUp('host');
        await world.call('host', async ({ write, read, system }) => {
          await read(0);
          for (let left = 4 * INTERVAL; left > 0; left--) await write(1);
          expect(await system.health()).toMatchObject({ isHealthy: true });
        });
      });
    },
  );
});
