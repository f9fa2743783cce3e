/** A member that lacks the memory for a second state still checks its snapshots, and still replaces its log. */
import { pickThresholds } from '@troupe/protocol/internal';
import { afterEach, describe, expect, it } from 'vitest';
import { simulateProcesses } from '../simulate.ts';
import { type Any, INTERVAL, mainOf, type Program } from './correct-programs.fixture.ts';

const BANNED = -1;
const IN_PLACE = 'lacks the memory for a second state';

const complete: Program = {
  create: () => ({ count: 0, banned: new Set() }),
  apply: (state, amount) => (amount === BANNED ? state.banned.add('mallory').size : ++state.count),
  query: ({ count, banned }) => [count, banned.size],
  snapshot: ({ count, banned }) => Buffer.from(JSON.stringify({ count, banned: [...banned] })),
  restore(data) {
    const state = JSON.parse(Buffer.from(data).toString());
    return { ...state, banned: new Set(state.banned) };
  },
};
const omitting: Program = { ...complete, snapshot: (state) => complete.snapshot?.({ ...state, banned: [] }) as never };
const caching: Program = { ...complete, query: (state) => (state.answer = complete.query(state, 0)) };

let isShort = true;

function run(protocol: string, program: Program, scenario: (world: Any) => Promise<void>) {
  const start = mainOf(`a machine on ${protocol}`, program);
  const host = () => {
    limitMemory(isShort);
    return start();
  };
  return simulateProcesses({ processes: { host } }, async (world) => {
    await world.whenUp('host');
    await scenario(world);
  });
}

function limitMemory(isLimited: boolean): void {
  isShort = isLimited;
  pickThresholds((name) => (isLimited && name.endsWith('.checkBytesMax') ? 0 : undefined));
}

afterEach(() => {
  isShort = true;
  pickThresholds(undefined);
});

const ones = (count: number): number[] => Array(count).fill(1);
/** A read precedes each write. */
const writeAll = (world: Any, amounts: number[]) =>
  world.call('host', async ({ write, read }: Any) => {
    for (const amount of amounts) await read(0).then(() => write(amount));
  });
const healthOf = async (world: Any) => {
  await world.sleep(500);
  return await world.call('host', ({ system }: Any) => system.health());
};
async function readAfterCrash(world: Any): Promise<unknown> {
  world.kill('host');
  await world.start('host');
  return await world.call('host', ({ read }: Any) => read(0));
}

describe.each(['raft', 'paxos', 'pbft'])('a machine on %s', { timeout: 120_000 }, (protocol) => {
  it.each([
    ['a complete snapshot', complete],
    ['a cache that reads fill', caching],
  ])('replaces its log, with %s', async (_, program) => {
    let applied = 0;
    const apply: Program['apply'] = (state, amount) => {
      applied++;
      return program.apply(state, amount);
    };
    const { logs } = await run(protocol, { ...program, apply }, async (world) => {
      await writeAll(world, [BANNED, ...ones(10 * INTERVAL)]);
      expect(await healthOf(world)).toMatchObject({ isHealthy: true });
      applied = 0;
      expect(await readAfterCrash(world)).toEqual([10 * INTERVAL, 1]);
      // With its whole log, each of at least three members would apply every command again.
      expect(applied).toBeLessThan(3 * 10 * INTERVAL);
    });
    expect(JSON.stringify(logs)).toContain(IN_PLACE);
  });

  it.each([0, 2 * INTERVAL])('keeps its log, if a field that is filled after %i writes is omitted', async (before) => {
    await run(protocol, omitting, async (world) => {
      await writeAll(world, [...ones(before), BANNED, ...ones(2 * INTERVAL)]);
      const answer = [before + 2 * INTERVAL, 1];
      expect(JSON.stringify(await healthOf(world))).toMatch(/keeps its log.*state\.banned/);
      expect(await world.call('host', ({ read }: Any) => read(0))).toEqual(answer);
      expect(await readAfterCrash(world)).toEqual(answer);
    });
  });

  it('stores the omitted field once it has the memory', () =>
    run(protocol, omitting, async (world) => {
      await writeAll(world, [BANNED, ...ones(INTERVAL + 2)]);
      expect(await healthOf(world)).toMatchObject({ isHealthy: false });
      limitMemory(false);
      await writeAll(world, ones(3 * INTERVAL));
      expect(await healthOf(world)).toMatchObject({ isHealthy: true });
      expect(await readAfterCrash(world)).toEqual([4 * INTERVAL + 2, 1]);
    }));

  it('keeps its state and its log, if restore throws', () => {
    const restore = (): never => {
      throw new Error('unreadable');
    };
    return run(protocol, { ...complete, restore }, async (world) => {
      await writeAll(world, [BANNED, ...ones(2 * INTERVAL)]);
      expect(JSON.stringify(await healthOf(world))).toContain('restore threw');
      expect(await world.call('host', ({ read }: Any) => read(0))).toEqual([2 * INTERVAL, 1]);
    });
  });
});
