/** Participants whose hooks fail or hang, under virtual time. */
import { createSystem, type Ref } from 'troupe';
import * as commit from 'troupe/commit';
import { nats } from 'troupe/nats';
import { defineProcessSimulation, RandomChooser, runProcesses } from 'troupe/sim';
import { testSystem } from 'troupe/testkit';
import * as transactions from 'troupe/transactions';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { codeOf, simulate } from '../dht/fixtures/simulate.ts';

/** The calls so far, such as `a prepare`, and the behaviours that replace a successful call. */
let calls: string[];
let behaviours: Record<string, (transaction: commit.TransactionContext) => unknown>;
beforeEach(() => void ([calls, behaviours] = [[], {}]));

const scripted = (hook: string) => (_payload: number, transaction: commit.TransactionContext) => {
  calls.push(`${transaction.participant} ${hook}`);
  return behaviours[`${transaction.participant} ${hook}`]?.(transaction);
};
const hooks = { prepare: scripted('prepare'), commit: scripted('commit'), abort: scripted('abort') };
export const Scripted = commit.defineParticipant(import.meta, 'Scripted', hooks);
export const Hasty = commit.defineParticipant(import.meta, 'Hasty', hooks, { timeout: 1_000 });

const hang = (): Promise<never> => new Promise(() => {});
const down = (): Promise<never> => Promise.reject(new Error('connection refused'));
const inline = { nodes: ['main'], storage: 'memory' } as const;

async function running() {
  const system = testSystem();
  onTestFinished(() => system[Symbol.asyncDispose]());
  /** Returns the result or the error of a call, or `'pending'`, after some virtual time. */
  const after = async <T>(delay: number, call: Promise<T>): Promise<T> => {
    let result: unknown = 'pending';
    void call.catch((error: unknown) => error).then((settled) => (result = settled));
    await system.advance(delay);
    return result as T;
  };
  const participants = { a: Scripted, b: Scripted, hasty: Hasty };
  const coordinator = await after(5_000, commit.start(system, { ...inline, participants }));
  return { system, coordinator, after };
}

describe('a participant whose resource is down', () => {
  it.each([down, hang])('votes no without waiting for its abort (%#)', async (abort) => {
    const { coordinator, after } = await running();
    behaviours = { 'a prepare': down, 'a abort': abort };
    expect(await after(500, coordinator.run({ a: 1, b: 1 }))).toMatchObject({ data: { reason: 'connection refused' } });
    expect(calls).toContain('b abort');
    expect(await after(100, coordinator.pending())).toMatchObject([{ decision: 'abort' }]);
  });

  it('gets no more transactions until it has caught up, and the others continue', async () => {
    const { system, coordinator, after } = await running();
    behaviours = { 'a prepare': down, 'a abort': down };
    await after(1_000, Promise.allSettled(Array.from({ length: 1_024 }, () => coordinator.run({ a: 1 }))));
    expect(await after(0, coordinator.run({ a: 1 }))).toMatchObject({ kind: 'overloaded', data: { participant: 'a' } });
    expect(await after(100, coordinator.run({ b: 1 }))).toMatchObject({ pending: [] });
    behaviours = {};
    await system.advance(5_000);
    expect(await after(100, coordinator.run({ a: 1 }))).toMatchObject({ pending: [] });
  });
});

describe('a hook that hangs', () => {
  it('is retried with twice the timeout', async () => {
    const { system, coordinator, after } = await running();
    const aborts: unknown[] = [];
    behaviours['hasty commit'] = ({ signal }) => {
      const since = system.now;
      signal.addEventListener('abort', () => aborts.push([system.now - since, signal.reason.code]));
      return aborts.length < 2 && hang();
    };
    expect(await after(4_000, coordinator.run({ hasty: 1 }))).toEqual({ id: 1, pending: [] });
    expect(aborts).toEqual([1_000, 2_000].map((delay) => [delay, 'TROUPE_COMMIT_HOOK_TIMEOUT']));
  });

  it('in prepare votes no, and is aborted again if it ends after all', async () => {
    const { system, coordinator, after } = await running();
    behaviours['hasty prepare'] = ({ ctx }) => ctx.sleep(3_000).then(() => calls.push('reserved'));
    const { data } = (await after(1_500, coordinator.run({ hasty: 1 }))) as never as { data: object };
    expect(data).toMatchObject({ cause: 'vote', reason: expect.stringContaining('within 1000 ms') });
    await system.advance(2_000);
    expect(calls).toEqual(['hasty prepare', 'hasty abort', 'reserved', 'hasty abort']);
  });

  it('in prepare has the time of its transaction by default, and abort waits for it', async () => {
    const { system, coordinator, after } = await running();
    behaviours['a prepare'] = ({ ctx }) => ctx.sleep(40_000).then(() => calls.push('reserved'));
    expect(await after(41_000, coordinator.run({ a: 1 }, { timeout: Infinity }))).toEqual({ id: 1, pending: [] });
    expect(await after(1_000, coordinator.run({ a: 1 }, { timeout: 0 }))).toMatchObject({ kind: 'timeout' });
    await system.advance(40_000);
    expect(calls.slice(3)).toEqual(['a prepare', 'reserved', 'a abort']);
  });

  it.each(['commit', 'abort'])('in %s is by default retried only after it has thrown', async (hook) => {
    const { coordinator, after } = await running();
    behaviours['hasty prepare'] = () => hook === 'commit';
    behaviours[`a ${hook}`] = ({ ctx }) => ctx.sleep(31_000);
    behaviours[`b ${hook}`] = ({ ctx, signal }) => ctx.sleep(31_000).then(() => signal.throwIfAborted());
    await after(65_000, coordinator.run({ a: 1, b: 1, hasty: 1 }));
    expect(['a', 'b'].map((name) => calls.filter((call) => call === `${name} ${hook}`).length)).toEqual([1, 2]);
    expect(await after(100, coordinator.pending())).toEqual([]);
  });
});

it('calls abort only after the prepare of an earlier incarnation has finished', () =>
  simulate(1, async (system, world) => {
    const options = { nodes: ['main'], storage: { directory: '/commit' }, participants: { a: Scripted } };
    const coordinator = await commit.start(system, options);
    const prepared = Promise.withResolvers<void>();
    behaviours['a prepare'] = ({ ctx }) => {
      // A malformed message crashes the participant, which restarts and finds the transaction in its log.
      (ctx.self as unknown as Ref<{ message(envelope: null): void }>).tell.message(null);
      return prepared.promise;
    };
    expect(await codeOf(coordinator.run({ a: 1 }))).toBe('TROUPE_COMMIT_ABORTED');
    await world.sleep(5_000);
    expect(calls).toEqual(['a prepare']);
    prepared.resolve();
    await world.sleep(100);
    expect(calls).toEqual(['a prepare', 'a abort']);
  }));

it('checks the participants that attach names', async () => {
  const { system, after } = await running();
  const attach = (participants: Record<string, typeof Hasty>) => after(100, commit.attach(system, { participants }));
  expect(await attach({ a: Hasty })).toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  expect(await attach({ c: Hasty })).toMatchObject({ code: 'TROUPE_COMMIT_PARTICIPANT_UNKNOWN' });
  expect(await after(100, (await attach({ hasty: Hasty })).run({ hasty: 1 }))).toEqual({ id: 1, pending: [] });
  expect(() => commit.defineParticipant(import.meta, 'Never', hooks, { timeout: 0 })).toThrow(/timeout/);
});

it('gives the hooks an id that differs between logs', async () => {
  const ids: string[] = [];
  for (const hook of ['a prepare', 'b commit']) behaviours[hook] = ({ globalId }) => ids.push(globalId);
  for (const _program of [1, 2]) {
    await using system = await createSystem();
    const coordinator = await commit.start(system, { ...inline, participants: { a: Scripted, b: Scripted } });
    await coordinator.run({ a: 1, b: 1 }, { timeout: Infinity });
  }
  expect(ids).toEqual([ids[0], ids[0], ids[2], ids[2]]);
  expect(ids[0]).toMatch(/^[0-9a-f]{32}-1$/);
  expect(ids[0]).not.toBe(ids[2]);
});

it.each([1, 2])('keeps a vote when its machine loses power right after the decision (seed %i)', async (seed) => {
  const main = async ({ name }: { name: string }) => {
    const system = await createSystem({
      cluster: nats({ servers: '127.0.0.1:4222', name: 'votes', process: name }),
    });
    const participants = { a: { definition: Scripted, process: 'a' }, b: { definition: Scripted, process: 'b' } };
    return await commit.start(system, { processes: ['a'], storage: { directory: 'data' }, participants });
  };
  let outcome: unknown;
  const simulation = defineProcessSimulation({
    name: 'durable-votes',
    processes: { a: main, b: main },
    faults: false,
    async run(world) {
      await Promise.all(world.processes.map(world.whenUp));
      await world.sleep(1_000);
      world.disk('b').slow(2_000);
      const running = world.call('a', (coordinator) => coordinator.run({ a: 1, b: 1 }, { timeout: 40_000 }));
      while (!calls.includes('a commit')) await world.sleep(1);
      world.kill('b', { powerLoss: true });
      await world.start('b');
      outcome = await running.catch((error: unknown) => error);
    },
  });
  expect((await runProcesses(simulation, new RandomChooser(seed))).violation).toBeUndefined();
  expect(outcome).toEqual({ id: 1, pending: [] });
  expect(calls.filter((call) => call.startsWith('b'))).toEqual(['b prepare', 'b commit']);
});

it.each([false, true])('a transaction validates its reads in every group (writes: %s)', async (writes) => {
  const { system, after } = await running();
  const store = await after(5_000, transactions.start(system, { ...inline, groups: 3 }));
  const keys = [...'abcdefgh'];
  for (const changed of keys) {
    let attempts = 0;
    const work = async (tx: transactions.Transaction): Promise<number> => {
      for (const key of keys) await tx.get(key);
      if (++attempts === 1) await store.put(changed, 1);
      if (writes) tx.put('z', 1);
      return attempts;
    };
    expect([changed, await after(1_000, store.transaction(work))]).toEqual([changed, 2]);
  }
});
