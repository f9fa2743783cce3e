/** A member that lacks the memory to check a snapshot keeps its log and its state. The tests replace the gauge of its host. */
import { defineActor, type System } from 'troupe';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { sweep } from '../repetitions.ts';
import { simulateProcesses } from '../simulate.ts';
import { type Any, INTERVAL, mainOf, type Program } from './correct-programs.fixture.ts';

sampleMatrix();

const BANNED = -1;
const MIB = 2 ** 20;
/** Makes each state look this large, although its snapshot is short. */
const PADDING = 'x'.repeat(2 * MIB);
/** The free memory. A check takes the size of two states, and a replay that of three. */
const FREE = { 'no copy': MIB, 'one copy': 5 * MIB, plenty: 400 * MIB } as const;
const SHORT = /keeps its log, because it lacks the memory.*Raise its memory limit.*hasCompleteSnapshots/;

const toBytes = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
const fromBytes = (data: Uint8Array): Any => JSON.parse(Buffer.from(data).toString());

const complete: Program = {
  create: () => ({ count: 0, banned: new Set(), padding: PADDING }),
  apply: (state, amount) => (amount === BANNED ? state.banned.add('mallory').size : ++state.count),
  query: ({ count, banned }) => [count, banned.size],
  snapshot: ({ count, banned }) => toBytes({ count, banned: [...banned] }),
  restore: (data) => ({ ...fromBytes(data), banned: new Set(fromBytes(data).banned), padding: PADDING }),
};
const omitting: Program = { ...complete, snapshot: (state) => complete.snapshot?.({ ...state, banned: [] }) as never };
const caching: Program = { ...complete, query: (state) => (state.answer = complete.query(state, 0)) };

/** Its snapshot loses only what the check ignores: an order of keys, a shared object, a constant and a closure's data. */
const OPEN = { name: 'open' };
const counter = () =>
  (
    (count: number) => () =>
      ++count
  )(0);
const unseen: Program = {
  create() {
    const row = { count: 0 };
    return { order: { z: 0, a: 0 }, first: row, second: row, status: OPEN, next: counter(), padding: PADDING };
  },
  apply: (state) => [
    Object.keys(state.order),
    ++state.first.count,
    state.second.count,
    state.status === OPEN,
    state.next(),
  ],
  query: () => null,
  snapshot: ({ first, second, status }) => toBytes({ order: { a: 0, z: 0 }, first, second, status }),
  restore: (data) => ({ ...fromBytes(data), next: counter(), padding: PADDING }),
};

const Gauge = defineActor(import.meta, 'Gauge', {
  init: () => null,
  on: {
    set(_state: null, free: number, ctx: Any) {
      ctx.cell.kernel.host.memory = () => ({ level: 'ok', resource: 'heap', used: 100 * MIB, limit: 100 * MIB + free });
    },
  },
});

const limitMemory = (world: Any, free: keyof typeof FREE, only?: string) =>
  world.call('host', async ({ system }: { system: System }) => {
    for (const node of only ?? system.kernel.nodes.all)
      await (await system.spawn(Gauge, undefined, { node })).ask.set(FREE[free]);
  });

async function run(
  protocol: string,
  program: Program,
  free: keyof typeof FREE,
  scenario: (world: Any) => Promise<void>,
) {
  await simulateProcesses({ processes: { host: mainOf(`a machine on ${protocol}`, program) } }, async (world) => {
    await world.whenUp('host');
    await limitMemory(world, free);
    await scenario(world);
  });
}

const ones = (count: number): number[] => Array(count).fill(1);
/** A read precedes each write. */
const writeAll = (world: Any, amounts: number[]) =>
  world.call('host', async ({ write, read }: Any) => {
    const results: unknown[] = [];
    for (const amount of amounts) results.push(await read(0).then(() => write(amount)));
    return results;
  });
async function problemsOf(world: Any): Promise<string> {
  await world.sleep(500);
  const { parts } = await world.call('host', ({ system }: Any) => system.health());
  return parts.flatMap(({ state, reason }: Any) => (state === 'ok' ? [] : [reason])).join('\n');
}
async function readAfterCrash(world: Any): Promise<unknown> {
  world.kill('host');
  await world.start('host');
  return await world.call('host', ({ read }: Any) => read(0));
}

describe.each(['raft', 'paxos', 'pbft'])('a machine on %s', { timeout: 120_000 }, (protocol) => {
  it.each([
    ['has memory for one copy', complete, 'one copy'],
    ['promises complete snapshots', { ...complete, hasCompleteSnapshots: true }, 'no copy'],
  ] as const)('replaces its log if it %s', (_, program, free) => {
    let applied = 0;
    const apply: Program['apply'] = (state, amount) => {
      applied++;
      return program.apply(state, amount);
    };
    return run(protocol, { ...program, apply }, free, async (world) => {
      await writeAll(world, [BANNED, ...ones(10 * INTERVAL)]);
      expect(await problemsOf(world)).toBe('');
      applied = 0;
      expect(await readAfterCrash(world)).toEqual([10 * INTERVAL, 1]);
      // With its whole log, each of at least three members would apply every command again.
      expect(applied).toBeLessThan(3 * 10 * INTERVAL);
    });
  });

  it.each(['no copy', 'one copy', 'plenty'] as const)('answers as a plain object does, with memory for %s', (free) =>
    run(protocol, unseen, free, async (world) => {
      const plain = unseen.create();
      const amounts = ones(4 * INTERVAL);
      expect(await writeAll(world, amounts)).toEqual(amounts.map((amount) => unseen.apply(plain, amount)));
    }),
  );

  it.each([
    ['no copy', SHORT],
    ['one copy', /lacks the memory.*state\.banned/],
  ] as const)('loses no omitted field in a crash or a stop, with memory for %s', async (free, problem) => {
    for (const end of ['kill', 'stop'])
      await run(protocol, omitting, 'plenty', async (world) => {
        await writeAll(world, ones(2 * INTERVAL));
        await limitMemory(world, free);
        await writeAll(world, [BANNED, ...ones(2 * INTERVAL)]);
        expect(await problemsOf(world)).toMatch(problem);
        await world[end]('host');
        await world.start('host');
        expect(await world.call('host', ({ read }: Any) => read(0))).toEqual([4 * INTERVAL, 1]);
      });
  });

  it.each([
    ['a complete snapshot', complete, 'no copy'],
    ['a cache that reads fill', caching, 'one copy'],
    ['an omitted field', omitting, 'no copy'],
  ] as const)('recovers once it has the memory, with %s', (_, program, free) =>
    run(protocol, program, free, async (world) => {
      await writeAll(world, [BANNED, ...ones(2 * INTERVAL)]);
      expect(await problemsOf(world)).toMatch(SHORT);
      await limitMemory(world, 'plenty');
      await writeAll(world, ones(3 * INTERVAL));
      expect(await problemsOf(world)).toBe('');
      expect(await readAfterCrash(world)).toEqual([5 * INTERVAL, 1]);
    }),
  );

  it('recovers when it is restarted with the promise of complete snapshots', () =>
    run(protocol, complete, 'no copy', async (world) => {
      await writeAll(world, [BANNED, ...ones(6 * INTERVAL)]);
      await world.stop('host');
      const promising = { ...complete, hasCompleteSnapshots: true };
      await world.upgrade('host', mainOf(`a machine on ${protocol}`, promising));
      await limitMemory(world, 'no copy');
      await writeAll(world, ones(3 * INTERVAL));
      expect(await problemsOf(world)).toBe('');
      expect(await readAfterCrash(world)).toEqual([9 * INTERVAL, 1]);
    }));
});

it.each(
  sweep([
    ['an omitted field', omitting],
    ['a complete snapshot', complete],
    ['a cache that reads fill', caching],
  ] as const),
)('pbft continues once two short replicas have memory again, with %s', { timeout: 120_000 }, (_, program) =>
  run('pbft', program, 'plenty', async (world) => {
    await limitMemory(world, 'no copy', 'bc');
    const writing = writeAll(world, [BANNED, ...ones(10 * INTERVAL)]);
    await world.sleep(8_000);
    expect(await problemsOf(world)).toMatch(SHORT);
    await limitMemory(world, 'plenty');
    await writing;
    expect(await problemsOf(world)).toBe('');
    expect(await readAfterCrash(world)).toEqual([10 * INTERVAL, 1]);
  }),
);
