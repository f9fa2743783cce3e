/** A correct program gives the results of a plain object, through restarts, rebuilds and several checkpoints. */
import { registerClass } from 'troupe';
import { plainFromBytes, plainToBytes, snapshotsAround } from 'troupe/raft';
import { expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { type Any, INTERVAL, mainOf, type Program } from './correct-programs.fixture.ts';

const OWN_SNAPSHOTS = { snapshot: plainToBytes, restore: plainFromBytes };

const cached: Program = {
  create: () => ({ amounts: [], sums: new Map() }),
  apply: ({ amounts }, amount) => amounts.push(amount),
  query: ({ amounts, sums }, count) =>
    sums.getOrInsertComputed(count, () => amounts.slice(0, count).reduce((a: number, b: number) => a + b, 0)),
};
/** Its reads change only the order of a map. */
const recentlyUsed: Program = {
  create: () => ({ total: 0, squares: new Map([0, 1, 2, 3, 4].map((key) => [key, key * key])) }),
  apply: (state, amount) => (state.total += amount),
  query({ total, squares }, key) {
    const square = squares.get(key % 5);
    squares.delete(key % 5);
    squares.set(key % 5, square);
    return total + square;
  },
};
/** A member does not hash a state of this size around its reads. */
const large: Program = { ...cached, create: () => ({ ...cached.create(), padding: new Uint8Array(1_100_000) }) };
/** Only late reads fill its cache, after the first checkpoint has shown its size. */
const largeAndLate: Program = { ...large, query: (state, key) => (key > 2 * INTERVAL ? cached.query(state, key) : 0) };

const OPEN = { name: 'open' };
const constants: Program = {
  create: () => ({ first: OPEN, accounts: [] }),
  apply: ({ accounts }, amount) => accounts.push({ amount, status: OPEN }),
  query: ({ accounts }, key) => accounts[key - 1].status.name,
};
const constantsAndCache: Program = {
  create: () => ({ ...constants.create(), names: {} }),
  apply: constants.apply,
  query: (state, key) => (state.names[key] ??= constants.query(state, key)),
};
const fractions: Program = {
  create: () => ({ total: 0.1 }),
  apply: (state, amount) => (state.total += amount / 10),
  query: ({ total }, key) => total / key,
};

class Sums {
  amounts: number[] = [];
  sums = new Map<number, number>();
}
registerClass('correct-programs/Sums', Sums, {
  encode: (sums) => ({ ...sums }),
  decode: (fields) => Object.assign(new Sums(), fields),
});
const cachedInClass: Program = {
  create: () => ({ book: new Sums() }),
  apply: ({ book }, amount) => cached.apply(book, amount),
  query: ({ book }, key) => cached.query(book, key),
};

const FOR_ALL = { fractions, 'shared constants': constants, 'a cache in an instance': cachedInClass };
const FOR_MACHINES = {
  'a cache': cached,
  'a cache in its own snapshot': { ...cached, ...OWN_SNAPSHOTS },
  'a cache that its snapshot omits': {
    ...cached,
    snapshot: ({ amounts }: Any) => plainToBytes(amounts),
    restore: (data: Uint8Array) => ({ amounts: plainFromBytes(data), sums: new Map() }),
  },
  'a cache and shared constants': constantsAndCache,
};
const FOR_PBFT = {
  ...FOR_MACHINES,
  'a cache that reads reorder': recentlyUsed,
  // A replica does not hash such a state, and finds its cache only when a checkpoint is disputed.
  'a cache in its incremental snapshot': {
    ...cached,
    ...snapshotsAround(
      OWN_SNAPSHOTS,
      'cached 1',
      (state) => [[], state],
      (_own, state) => state,
    ),
  },
};

/** Returns the same program with other source text. */
const rebuilt = (program: Program): Program => ({ ...program, apply: (s, n) => program.apply(s, n) });

async function compare(engine: string, program: Program): Promise<void> {
  const plain = program.create();
  let count = 0;
  await simulateProcesses({ processes: { host: mainOf(engine, program) } }, async (world) => {
    const work = (rounds: number) =>
      world.call('host', async ({ write, read }) => {
        for (let left = rounds; left > 0; left--) {
          expect(await write(++count)).toEqual(program.apply(plain, count));
          expect(await read(count)).toEqual(program.query(plain, count));
        }
      });
    await world.whenUp('host');
    await work(2 * INTERVAL + 2);
    for (const node of 'bc') {
      await world.call('host', ({ system }) => system.kill(node).then(() => system.whenUp(node)));
      await world.sleep(1_000);
      await work(1);
    }
    // PBFT stops after four checkpoints without an agreement.
    await work(4 * INTERVAL + 2);
    await world.sleep(4_000);
    if (engine.endsWith('pbft'))
      expect(await world.call('host', ({ system }) => system.health())).toMatchObject({ isHealthy: true });
    world.kill('host');
    await world.upgrade('host', mainOf(engine, rebuilt(program)));
    await work(2);
    await world.upgrade('host', mainOf(engine, program));
    await work(INTERVAL);
    await world.sleep(4_000);
    const statuses: Map<string, unknown> = await world.call('host', ({ handle }) => handle.status());
    expect([...statuses.values()].filter((status) => status instanceof Error)).toEqual([]);
  });
}

const casesOf = (engines: readonly string[], programs: Record<string, Program>) =>
  engines.flatMap((engine) => Object.entries(programs).map(([name, program]) => [engine, name, program] as const));
const machinesOn = (...names: string[]) => names.map((name) => `a machine on ${name}`);
const tablesOn = (...names: string[]) => names.map((name) => `a table on ${name}`);

it.each([
  ...casesOf(machinesOn('pbft'), FOR_PBFT),
  ...sweep([
    ...casesOf(machinesOn('raft', 'paxos'), FOR_MACHINES),
    ...casesOf(
      [...machinesOn('paxos', 'pbft'), ...tablesOn('paxos', 'pbft', 'total order', 'causal', 'fifo')],
      FOR_ALL,
    ),
    ...casesOf(machinesOn('pbft'), { 'a large state with a late cache': largeAndLate }),
  ]),
])('%s keeps serving with %s', { timeout: 120_000 }, (engine, _name, program) => compare(engine, program));

it('a machine on pbft is backed up, and changes its members, with caches that differ', { timeout: 120_000 }, () =>
  simulateProcesses({ processes: { host: mainOf('a machine on pbft', cached) } }, async (world) => {
    await world.whenUp('host');
    await world.call('host', async ({ system, handle, write, read }) => {
      await write(5);
      for (const [key, node] of [...'abcd'].entries()) {
        await read(key);
        await system.kill(node);
        await system.whenUp(node);
        await world.sleep(1_000);
      }
      await handle.backup('/backup');
      await handle.replaceMember('d');
      expect([await write(7), await read(9)]).toEqual([2, 12]);
    });
  }),
);
