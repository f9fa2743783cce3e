import { plainFromBytes, plainToBytes, type RaftHandle } from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { ENGINES, type Machine, mainOf } from './stop.fixture.ts';
import { processes, replicaOf } from './stop-processes.fixture.ts';

sampleMatrix();

const toJson = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value));
const fromJson = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());

const correct: Machine = {
  create: () => ({ total: 0, seen: new Set() }),
  apply(state, amount) {
    state.seen.add(amount);
    state.total += amount;
  },
  query: (state) => [state.total, state.seen.size],
  snapshot: plainToBytes,
  restore: plainFromBytes,
};
const setAsJson: Machine = { ...correct, snapshot: toJson, restore: fromJson };
const omitsSet: Machine = {
  ...correct,
  snapshot: ({ total }) => toJson(total),
  restore: (bytes) => ({ total: fromJson(bytes), seen: new Set() }),
};
/** It is correct, because its set is only a cache. */
const cached: Machine = { ...omitsSet, query: (state) => state.total };

class Totals {
  #count = 0;
  total = 0;
  add(amount: number): void {
    this.#count++;
    this.total += amount;
  }
  read(): number[] {
    return [this.total, this.#count];
  }
}
const omitsPrivate: Machine = {
  create: () => new Totals(),
  apply: (state, amount) => state.add(amount),
  query: (state) => state.read(),
  snapshot: toJson,
  restore: (bytes) => Object.assign(new Totals(), fromJson(bytes)),
};

describe.each(ENGINES)('a clean stop on %s', (engine) => {
  /** Each version adds one amount, and stops cleanly. Returns the last answer and the log. */
  async function run(first: Machine, ...later: Machine[]): Promise<{ answer: unknown; log: string }> {
    let answer: unknown;
    const { logs } = await simulateProcesses({ processes: { a: mainOf(engine, first) } }, async (world) => {
      await allUp(world);
      await world.call('a', ({ handle }) => handle.propose(5_000));
      for (const [at, machine] of later.entries()) {
        await world.upgrade('a', mainOf(engine, machine));
        await world.call('a', ({ handle }) => handle.propose(at + 1));
      }
      answer = await world.call('a', ({ handle }) => handle.read(null));
    });
    return { answer, log: JSON.stringify(logs) };
  }

  it.each([
    ['passes a Set to JSON', setAsJson, /does not restore its state/],
    ['omits a field', omitsSet, /state\.seen/],
    ['omits a private field', omitsPrivate, /^/],
    ['cannot be restored', { ...correct, restore: fromJson }, /restoring it threw/],
  ])('loses nothing if the snapshot %s', async (_, machine, warning) => {
    const { answer, log } = await run(machine, machine, machine);
    expect(answer).toEqual([5_003, 3]);
    expect(log).toMatch(warning);
  });

  it('loses nothing when the snapshot is then corrected', async () => {
    const complete: Machine = {
      ...omitsSet,
      snapshot: ({ total, seen }) => toJson({ total, seen: [...seen] }),
      restore: (bytes) => ({ total: fromJson(bytes).total, seen: new Set(fromJson(bytes).seen) }),
    };
    expect((await run(omitsSet, complete, complete)).answer).toEqual([5_003, 3]);
  });

  it('continues from an incomplete snapshot, and names replayLog, if the state also gains a field', async () => {
    const before: Machine = {
      ...correct,
      snapshot: ({ seen: _, ...rest }) => toJson(rest),
      restore: (bytes) => ({ ...fromJson(bytes), seen: new Set() }),
    };
    const after = { ...before, create: () => ({ total: 0, seen: new Set(), note: '' }) };
    const { answer, log } = await run(before, after);
    expect(answer).toEqual([5_001, 1]);
    expect(log).toMatch(/continues from its snapshot.*storage\.replayLog/);
  });

  it.each<[string, Machine['apply']]>([
    ['changes', (state, amount) => (state.total += Math.min(amount, 1_000))],
    [
      'rejects',
      (state, amount) => {
        if (amount > 1_000) throw new RangeError('The amount is too large.');
        state.total += amount;
      },
    ],
  ])('keeps the past of a machine with a cache when an edit %s an old command', async (_, apply) => {
    const { answer, log } = await run(cached, { ...cached, apply }, { ...cached, apply });
    expect(answer).toBe(5_003);
    expect(log).not.toMatch(/other results|did not stop cleanly/);
  });

  it('keeps the past of a machine with a cache when an edit changes both apply and restore', async () => {
    const edited: Machine = {
      ...cached,
      apply: (state, amount) => (state.total += Math.min(amount, 1_000)),
      restore: (bytes) => ({ total: fromJson(bytes), seen: new Set(), note: '' }),
    };
    expect((await run(cached, edited)).answer).toBe(5_001);
  });

  it.each<[string, Machine['apply']]>([
    ['is unused', () => {}],
    [
      'is a cache',
      (state, amount) => {
        if (!(state.seen instanceof Set)) state.seen = new Set();
        state.seen.add(amount);
      },
    ],
  ])('keeps the past of a machine that passes a Set to JSON, if the Set %s', async (_, note) => {
    const upTo = (limit: number): Machine => ({
      ...setAsJson,
      apply(state, amount, at) {
        note(state, amount, at);
        state.total += Math.min(amount, limit);
      },
      query: cached.query,
    });
    expect((await run(upTo(Infinity), upTo(1_000), upTo(1_000))).answer).toBe(5_003);
  });

  it.each([
    ['passes a Set to JSON', setAsJson],
    ['omits a field', omitsSet],
  ])('recovers from an edit to a machine whose snapshot %s', async (_, machine) => {
    const edited: Machine = { ...machine, apply: (state, amount, at) => correct.apply(state, 2 * amount, at) };
    await simulateProcesses({ processes: { a: mainOf(engine, machine) } }, async (world) => {
      await allUp(world);
      await world.call('a', ({ handle }) => handle.propose(5_000));
      await world.upgrade('a', mainOf(engine, edited));
      await world.sleep(5_000);
      await world.upgrade('a', mainOf(engine, correct));
      expect(await world.call('a', ({ handle }) => handle.read(null))).toEqual([5_000, 1]);
    });
  });

  it('keeps the past of a machine with a cache and a large snapshot', async () => {
    const large: Machine = { ...cached, snapshot: ({ total }) => Buffer.from(`${total}`.padStart(200_000)) };
    const edited: Machine = { ...large, apply: (state, amount) => (state.total += Math.min(amount, 1_000)) };
    const { answer, log } = await run(large, edited, edited);
    expect(answer).toBe(5_003);
    expect(log).not.toMatch(/could not save/);
  });

  it('has no warning for a correct snapshot', async () => {
    const { answer, log } = await run(correct, correct);
    expect(answer).toEqual([5_001, 2]);
    expect(log).not.toMatch(/keeps its log|could not save|has not agreed/);
  });
});

it('sends a new Raft member the past of a machine with a cache, after an edit', async () => {
  const edited: Machine = { ...cached, apply: (state, amount) => (state.total += Math.min(amount, 1_000)) };
  await simulateProcesses({ processes: { a: mainOf('raft', cached) } }, async (world) => {
    await allUp(world);
    await world.call('a', ({ handle }) => handle.propose(5_000));
    await world.upgrade('a', mainOf('raft', edited));
    const answer = await world.call('a', async ({ handle }) => {
      const group = handle as RaftHandle<number, null, unknown, unknown>;
      await group.join('e', { node: 'main' });
      await group.transferLeadership('e');
      return await group.read(null);
    });
    expect(answer).toBe(5_000);
  });
});

it.each([
  ['cluster', 'running'],
  ['parties', 'running'],
  ['cluster', 'crashed'],
  ['parties', 'crashed'],
] as const)('runs no old command on a replaced PBFT replica (%s, primary %s)', async (deployment, primary) => {
  const original = replicaOf(deployment, (state, amount) => (state.total += amount));
  const amounts: number[] = [];
  const edited = (state: { total: number }, amount: number): number => {
    amounts.push(amount);
    return (state.total += 100 * amount);
  };
  await simulateProcesses({ processes: replicas(processes, original), nodeApis: 'simulate' }, async (world) => {
    const add = (amount: number) => world.call('b', (handle) => handle.propose(amount, { timeout: 30_000 }));
    await allUp(world);
    await add(5);
    if (primary === 'crashed') await world.kill('a');
    await Promise.all([...(primary === 'crashed' ? 'bcd' : 'abcd')].map((name) => world.stop(name)));
    await Promise.all([...'bcd'].map((name) => world.upgrade(name, replicaOf(deployment, edited))));
    await world.upgrade('a', replicaOf(deployment, edited, true));
    expect(await add(1)).toBe(105);
    await world.sleep(5_000);
    expect(amounts).toEqual(processes.map(() => 1));
  });
});
