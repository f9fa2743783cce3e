/** A periodic snapshot that omits a field is noticed, and a crash does not lose that field. */
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { sweep } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { type Any, INTERVAL, mainOf, type Program } from './correct-programs.fixture.ts';

sampleMatrix();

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

  it('keeps its log and degrades health, if restore cannot read the snapshot', async () => {
    const cutShort: Program = { ...users, snapshot: (state) => Buffer.from(JSON.stringify(state)).subarray(0, 22) };
    const { answer, health } = await crash(`a machine on ${protocol}`, cutShort, [0, 2 * INTERVAL]);
    expect(answer).toEqual([2 * INTERVAL, 1, null]);
    expect(health).toContain('restore threw');
  });

  it('checks later snapshots after restore has thrown once', async () => {
    const restore = (data: Uint8Array) => {
      const state = users.restore?.(data) as Any;
      if (state.count > 0 && state.count <= INTERVAL + 2) throw new Error('too early');
      return state;
    };
    const { answer } = await crash(`a machine on ${protocol}`, { ...users, restore }, [2 * INTERVAL, 2 * INTERVAL]);
    expect(answer).toEqual([4 * INTERVAL, 1, null]);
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

const KEEPS_LOG = 'keeps its log, because its snapshot omits something that commands have changed.';

/** The state of the program is an instance of an unregistered class, which cannot be stored whole. */
function inClass(program: Program): Program {
  class Users {
    readonly labels = new WeakMap();
  }
  return {
    ...program,
    create: () => Object.assign(new Users(), program.create()),
    restore: (data) => Object.assign(new Users(), program.restore?.(data)),
  };
}

/** The protocols that run the slow cases, with more than 16 MiB. */
const LARGE_ON = sweep(['raft', 'paxos', 'pbft']);

function padded(mebibytes: number): Program {
  const padding = 'x'.repeat(mebibytes << 20);
  return {
    ...users,
    create: () => ({ ...users.create(), padding }),
    restore: (data) => ({ ...users.restore?.(data), padding }),
  };
}

describe.each(['raft', 'paxos', 'pbft'])('a state that cannot be copied on %s', { timeout: 180_000 }, (protocol) => {
  const large = LARGE_ON.includes(protocol) ? [[17, 0] as const] : [];
  it.each([[0, 0] as const, [0, 2 * INTERVAL] as const, ...large])(
    'keeps its log, with %i MiB and a field that is filled after %i writes',
    async (mebibytes, before) => {
      const { answer, health } = await crash(`a machine on ${protocol}`, inClass(padded(mebibytes)), [
        before,
        2 * INTERVAL,
      ]);
      expect(answer).toEqual([before + 2 * INTERVAL, 1, null]);
      expect(health).toContain(`${KEEPS_LOG} state.banned`);
    },
  );
});

describe.each(['raft', 'paxos', 'pbft'])('a large machine on %s', { timeout: 180_000 }, (protocol) => {
  const engine = `a machine on ${protocol}`;
  const runsLarge = LARGE_ON.includes(protocol);

  it.each(runsLarge ? [5, 17] : [5])('keeps an omitted field beside %i MiB', async (mebibytes) => {
    const writes = (mebibytes > 16 ? 2 : 1) * INTERVAL + 2;
    const { answer, log } = await crash(engine, padded(mebibytes), [0, writes]);
    expect(answer).toEqual([writes, 1, null]);
    expect(log).toContain('state.banned');
  });

  it('keeps an omitted field that is filled after a snapshot has passed its check', async () => {
    const { answer } = await crash(engine, padded(2), [2 * INTERVAL, 2 * INTERVAL]);
    expect(answer).toEqual([4 * INTERVAL, 1, null]);
  });

  it.runIf(runsLarge)('keeps an omitted field if it crashes before a long check could end', async () => {
    const program = padded(17);
    function* restoreInTurns(data: Uint8Array) {
      for (let left = 200_000; left > 0; left--) yield;
      return program.restore?.(data);
    }
    const { answer } = await crash(engine, { ...program, restoreInTurns } as Program, [0, INTERVAL + 2]);
    expect(answer).toEqual([INTERVAL + 2, 1, null]);
  });

  it.runIf(runsLarge)('keeps an omitted field beside 33 MiB through a clean stop', async () => {
    const main = mainOf(engine, padded(33));
    await simulateProcesses({ processes: { host: main } }, async (world) => {
      await world.whenUp('host');
      await world.call('host', ({ write }) => write(BANNED));
      await world.stop('host');
      await world.start('host');
      expect(await world.call('host', ({ read }) => read(0))).toEqual([0, 1, null]);
    });
  });
});

it('pbft keeps its log if the whole state exceeds what its store can hold', {
  timeout: 180_000,
  tags: 'full',
}, async () => {
  const { answer, health } = await crash('a machine on pbft', padded(33), [0, 2 * INTERVAL]);
  expect(answer).toEqual([2 * INTERVAL, 1, null]);
  expect(health).toContain(`${KEEPS_LOG} state.banned`);
});

describe.each(['raft', 'paxos', 'pbft'])('a state with a closure on %s', { timeout: 60_000 }, (protocol) => {
  const engine = `a machine on ${protocol}`;

  it('keeps an omitted field that is filled after a snapshot has passed its check', async () => {
    const program: Program = {
      ...users,
      create: () => ({ ...users.create(), format: () => '' }),
      restore: (data) => ({ ...users.restore?.(data), format: () => '' }),
    };
    const { answer, health } = await crash(engine, program, [2 * INTERVAL, 2 * INTERVAL]);
    expect(answer).toEqual([4 * INTERVAL, 1, null]);
    expect(health).toContain(`${KEEPS_LOG} state.banned`);
  });

  it('is not restored again while its visible part stays the same', async () => {
    const counterAt = (count: number) => ({ add: (amount: number) => (count += amount) });
    let restores = 0;
    const program: Program = {
      create: () => counterAt(0),
      apply: (state, amount) => state.add(amount),
      query: (state) => state.add(0),
      snapshot: (state) => Buffer.from(`${state.add(0)}`),
      restore(data) {
        restores++;
        return counterAt(Number(Buffer.from(data).toString()));
      },
    };
    const counts: number[] = [];
    await simulateProcesses({ processes: { host: mainOf(engine, program) } }, async (world) => {
      await world.whenUp('host');
      for (const _ of [1, 2]) {
        await world.call('host', async ({ write }) => {
          for (let left = 4 * INTERVAL; left > 0; left--) await write(1);
        });
        counts.push(restores);
      }
    });
    expect(counts[0]).toBeGreaterThan(0);
    expect(counts[1]).toBe(counts[0]);
  });
});

it.each(['raft', 'paxos', 'pbft'])(
  '%s replaces its log once the machine promises complete snapshots',
  async (protocol) => {
    const engine = `a machine on ${protocol}`;
    const program = inClass(users);
    await simulateProcesses({ processes: { host: mainOf(engine, program) } }, async (world) => {
      const isHealthyAfter = (amounts: number[]) =>
        world.call('host', async ({ write, system }) => {
          for (const amount of amounts) await write(amount);
          return (await system.health()).isHealthy;
        });
      await world.whenUp('host');
      expect(await isHealthyAfter([BANNED, ...Array(2 * INTERVAL).fill(1)])).toBe(false);
      await world.stop('host');
      await world.upgrade('host', mainOf(engine, { ...program, hasCompleteSnapshots: true } as Program));
      expect(await isHealthyAfter(Array(8 * INTERVAL).fill(1))).toBe(true);
      expect(await world.call('host', ({ read }) => read(0))).toEqual([10 * INTERVAL, 1, null]);
    });
  },
  60_000,
);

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
    ['pbft', 2 * INTERVAL],
  ])('on %s keeps its log and degrades health, if one is omitted after %i writes', async (protocol, before) => {
    const { answer, health } = await crash(`a machine on ${protocol}`, omitting, [before, 3 * INTERVAL]);
    expect(answer).toEqual([before + 3 * INTERVAL, 1, null]);
    expect(health).toContain(`${KEEPS_LOG} state.#banned`);
  });

  it.each(['raft', 'paxos', 'pbft'])(
    'on %s keeps the field through a clean stop and a correction',
    async (protocol) => {
      const engine = `a machine on ${protocol}`;
      await simulateProcesses({ processes: { host: mainOf(engine, omitting) } }, async (world) => {
        await world.whenUp('host');
        await world.call('host', async ({ write }) => {
          for (const amount of [BANNED, ...Array(2 * INTERVAL).fill(1)]) await write(amount);
        });
        await world.stop('host');
        await world.upgrade('host', mainOf(engine, complete, { replayLog: true }));
        await world.call('host', async ({ write, read, system }) => {
          for (let left = 2 * INTERVAL; left > 0; left--) await write(1);
          expect(await read(0)).toEqual([4 * INTERVAL, 1, null]);
          expect(await system.health()).toMatchObject({ isHealthy: true });
        });
      });
    },
  );

  it.each(['raft', 'pbft'])('on %s reports nothing for a complete snapshot', async (protocol) => {
    const { answer, log } = await crash(`a machine on ${protocol}`, complete, [0, 3 * INTERVAL]);
    expect(answer).toEqual([3 * INTERVAL, 1, null]);
    expect(log).not.toContain('does not restore');
  });

  it.each(['raft', 'paxos', 'pbft'])('on %s stays healthy if only reads fill a private cache', async (protocol) => {
    const main = mainOf(`a machine on ${protocol}`, { ...complete, query: (state) => state.label() && 0 });
    await simulateProcesses({ processes: { host: main } }, async (world) => {
      await world.whenUp('host');
      await world.call('host', async ({ write, read, system }) => {
        for (let left = 4 * INTERVAL; left > 0; left--) {
          await read(0);
          await write(1);
          expect(await system.health()).toMatchObject({ isHealthy: true });
        }
      });
    });
  });

  it.each(['raft', 'pbft'])('on %s finds an omitted field behind such a cache', async (protocol) => {
    const program: Program = { ...omitting, query: (state) => state.label() && state.banned.size };
    await simulateProcesses({ processes: { host: mainOf(`a machine on ${protocol}`, program) } }, async (world) => {
      await world.whenUp('host');
      await world.call('host', async ({ write, read }) => {
        await read(0);
        for (const amount of [...Array(INTERVAL).fill(1), BANNED, ...Array(3 * INTERVAL).fill(1)]) await write(amount);
      });
      world.kill('host');
      await world.upgrade('host', mainOf(`a machine on ${protocol}`, program));
      expect(await world.call('host', ({ read }) => read(0))).toBe(1);
    });
  });
});
