import { nodeId, type Ticks, TroupeError, ticks } from '@troupe/protocol';
import { type MemberCommand, memberMachine } from '@troupe/replication';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import {
  type LogIndex,
  plainFromBytes,
  plainToBytes,
  type RaftReply,
  type RaftRequest,
  type StateMachine,
  type Term,
} from '../../index.ts';
import { close, newMembers } from './members.fixture.ts';
import type { MemberRef } from './members.ts';

const list: StateMachine<unknown[], unknown, undefined, number, readonly unknown[]> = {
  create: () => [],
  apply: (state, command) => state.push(command),
  query: (state) => state,
  snapshot: (state) => plainToBytes(state),
  restore: (data) => plainFromBytes(data) as unknown[],
};

type Fault =
  | 'none'
  | 'refused'
  | 'disk-failed'
  | 'too-many-outstanding'
  | 'not reached'
  | 'reply lost'
  | 'outcome unknown'
  | 'lost and unknown';

/** A single leader that runs a machine with sessions. `fault` decides what happens to each request. */
function cluster(fault: () => Fault = () => 'none', sessionLifetime = 60_000, dropsIdleSession = false) {
  const machine = memberMachine(list, { lifetimeTicks: ticks(1_000), sessionsMax: 8 });
  const state = machine.create();
  const world = { time: 0, index: 0, blocks: 0, applied: state.inner.inner };
  const request = async (asked: RaftRequest): Promise<RaftReply> => {
    await null;
    if (asked.kind !== 'propose') throw new Error('unreachable');
    const its = fault();
    if (its === 'refused') return { kind: 'refused', reason: 'not-leader', leader: null, detail: 'the leader' };
    if (its === 'disk-failed' || its === 'too-many-outstanding')
      return { kind: 'refused', reason: its, leader: nodeId('a'), detail: 'Expected it to be otherwise.' };
    if (its === 'not reached') throw new TroupeError('TROUPE_MAILBOX_FULL', 'Expected room.');
    if (its === 'lost and unknown') return { kind: 'outcome-unknown', leader: null };
    world.blocks = asked.commands.length;
    const results = asked.commands.map(({ data }) =>
      machine.apply(state, data as MemberCommand<unknown>, {
        index: ++world.index as LogIndex,
        time: world.time as Ticks,
      }),
    );
    if (its === 'reply lost') throw new TroupeError('TROUPE_ASK_TIMEOUT', 'Expected an answer in time.');
    if (its === 'outcome unknown') return { kind: 'outcome-unknown', leader: null };
    return { kind: 'committed', index: world.index as LogIndex, results };
  };
  const members = newMembers();
  members.add(nodeId('a'), { ask: { request } } as unknown as MemberRef);
  const proposer = members.proposer({ commandBytesMax: 10_000, sessionLifetime, dropsIdleSession });
  return { world, proposer, sessions: state.inner.sessions };
}

const FAULTS: readonly Fault[] = ['refused', 'not reached', 'reply lost', 'outcome unknown', 'lost and unknown'];

describe('the proposals of a handle', () => {
  it.each([
    ['numbers', (i: number) => i],
    ['strings', (i: number) => `${i}`],
  ])('are each applied once, whatever happens to their requests: %s', async (_, commandOf) => {
    let draws = 7;
    const draw = (n: number) => {
      draws = (draws * 48_271) % 0x7fffffff;
      return draws % n;
    };
    const { world, proposer } = cluster(() => (draw(2) === 0 ? 'none' : (FAULTS[draw(FAULTS.length)] as Fault)));
    const all: Promise<unknown>[] = [];
    for (let i = 0; i < 300; i++) {
      all.push(proposer.propose(commandOf(i), { timeout: 20_000 }));
      if (i % 11 === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    }
    const results = (await Promise.all(all)) as number[];
    expect(world.applied.map(Number).sort((a, b) => a - b)).toEqual(results.map((_, i) => i));
    results.forEach((place, i) => {
      expect(world.applied[place - 1]).toBe(commandOf(i));
    });
    await close(proposer);
  });

  it('made in one turn share a request', async () => {
    let requests = 0;
    const { proposer } = cluster(() => {
      requests++;
      return 'none';
    });
    await proposer.propose(0);
    requests = 0;
    await Promise.all([1, 2, 3].map((i) => proposer.propose(i)));
    expect(requests).toBe(1);
    await close(proposer);
  });

  it('keep the value that they had at the call', async () => {
    const { world, proposer } = cluster();
    const command = { items: [1] };
    const proposed = proposer.propose(command);
    command.items.push(2);
    await proposed;
    expect(world.applied).toEqual([{ items: [1] }]);
    await close(proposer);
  });

  it('that cannot be encoded are rejected with the path, and others of the same turn proceed', async () => {
    const { world, proposer } = cluster();
    await proposer.propose('before');
    const bad = proposer.propose({ inner: { [Symbol('hidden')]: 1 } });
    const large = proposer.propose('\u4e2d'.repeat(5_000));
    const good = proposer.propose('good');
    await expect(bad).rejects.toMatchObject({
      code: 'TROUPE_RAFT_COMMAND_MALFORMED',
      message: expect.stringContaining('command.inner'),
    });
    await expect(large).rejects.toMatchObject({
      code: 'TROUPE_RAFT_COMMAND_TOO_LARGE',
      data: { commandBytesMax: 10_000 },
    });
    expect(await good).toBe(2);
    expect(world.applied).toEqual(['before', 'good']);
    await close(proposer);
  });

  it('with very many paths arrive with their shared objects', async () => {
    const { world, proposer } = cluster();
    let command: unknown = 1;
    for (let level = 0; level < 100; level++) command = [command, command];
    await proposer.propose(command);
    const [one, other] = world.applied[0] as unknown[];
    expect(Array.isArray(one) && one === other).toBe(true);
    await close(proposer);
  });

  it('that exceed one block are split over several, and each gets its own result', async () => {
    const { world, proposer } = cluster();
    const large = Array.from({ length: 20 }, (_, i) => `${i} `.padEnd(3_000, 'x'));
    const results = await Promise.all(large.map((each) => proposer.propose(each)));
    expect(results).toEqual(large.map((_, i) => i + 1));
    expect(world.applied).toEqual(large);
    expect(world.blocks).toBeGreaterThan(5);
    await close(proposer);
  });

  it('each get their own result, even if a former leader answers late', async () => {
    const machine = memberMachine(list, {});
    const state = machine.create();
    let index = 0;
    const held: (() => void)[] = [];
    const request = async (asked: RaftRequest): Promise<RaftReply> => {
      if (asked.kind !== 'propose') throw new Error('unreachable');
      const results = asked.commands.map(({ data }) =>
        machine.apply(state, data as MemberCommand<unknown>, { index: ++index as LogIndex, time: 0 as Ticks }),
      );
      if (index > 1) await new Promise<void>((resolve) => held.push(resolve));
      return { kind: 'committed', index: index as LogIndex, results };
    };
    const members = newMembers();
    for (const id of ['a', 'b']) members.add(nodeId(id), { ask: { request } } as unknown as MemberRef);
    members.reportLeader(nodeId('a'), 1 as Term);
    const proposer = members.proposer({ commandBytesMax: 10_000, sessionLifetime: 60_000 });
    const first = proposer.propose('first');
    while (held.length < 1) await new Promise(setImmediate);
    const second = proposer.propose('second');
    while (held.length < 2) await new Promise(setImmediate);
    // Both are resent to b in one request, at different positions than before.
    members.reportLeader(nodeId('b'), 2 as Term);
    while (held.length < 3) await new Promise(setImmediate);
    for (const answer of held) answer();
    expect(await Promise.all([first, second])).toEqual([1, 2]);
    expect(state.inner.inner).toEqual(['first', 'second']);
    await close(proposer);
  });

  it('leave no results in the session of an idle handle', async () => {
    const { proposer, sessions } = cluster(() => 'none', 30);
    await proposer.propose('a');
    const kept = () => [...sessions.values()].flatMap(({ replies }) => [...replies.all()]);
    expect(kept()).toHaveLength(1);
    await vi.waitFor(() => expect(kept()).toEqual([]), 5_000);
    await close(proposer);
  });

  it('open a new session if theirs has expired', async () => {
    const { world, proposer } = cluster();
    await proposer.propose('before');
    world.time = 5_000;
    await proposer.propose('after');
    expect(world.applied).toEqual(['before', 'after']);
    await close(proposer);
  });

  it('report why they were not accepted before the timeout', async () => {
    for (const [fault, code] of [
      ['disk-failed', 'TROUPE_RAFT_DISK_FAILED'],
      ['too-many-outstanding', 'TROUPE_RAFT_OVERLOADED'],
      ['refused', 'TROUPE_RAFT_NO_LEADER'],
    ] as const) {
      let its: Fault = 'none';
      const { world, proposer } = cluster(() => its);
      await proposer.propose('before');
      its = fault;
      await expect(proposer.propose('later', { timeout: 60 })).rejects.toMatchObject({ code });
      expect(world.applied).toEqual(['before']);
      its = 'none';
      await close(proposer);
    }
  });

  it('send no early keep-alive for a session that lasts a year', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const { world, proposer } = cluster(undefined, 365 * 86_400_000);
      await proposer.propose('one');
      const { index } = world;
      await vi.advanceTimersByTimeAsync(100);
      expect(world.index).toBe(index);
      await close(proposer);
    } finally {
      vi.useRealTimers();
    }
  });

  it('have an unknown outcome if the session expired before a retry', async () => {
    const faults: Fault[] = [];
    let isLate = false;
    const { world, proposer } = cluster(() => {
      if (isLate) world.time += 5_000;
      isLate = faults.length > 0;
      return faults.shift() ?? 'none';
    });
    await proposer.propose('before');
    // The command is applied, the reply is lost, and the session expires before the retry.
    faults.push('reply lost');
    await expect(proposer.propose('perhaps')).rejects.toMatchObject({
      code: 'TROUPE_RAFT_OUTCOME_UNKNOWN',
      data: { reason: 'session-expired' },
    });
    expect(world.applied).toEqual(['before', 'perhaps']);
    await close(proposer);
  });
});

describe('a handle that drops its idle session', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
  afterEach(() => void vi.useRealTimers());

  it('sends nothing while idle, and applies a later retried command once', async () => {
    const faults: Fault[] = [];
    const { world, proposer } = cluster(() => faults.shift() ?? 'none', 1_000, true);
    await proposer.propose('before');
    await vi.advanceTimersByTimeAsync(5_000);
    expect([world.index, vi.getTimerCount()]).toEqual([2, 0]);
    world.time = 5_000;
    faults.push('reply lost', 'none', 'reply lost');
    const after = proposer.propose('after');
    await vi.advanceTimersByTimeAsync(500);
    expect(await after).toBe(2);
    expect(world.applied).toEqual(['before', 'after']);
    await close(proposer);
  });

  it('keeps the session while a command is in flight or its outcome is unknown', async () => {
    let fault: Fault = 'none';
    const { proposer, sessions } = cluster(() => fault, 1_000, true);
    await proposer.propose('before');
    fault = 'lost and unknown';
    const lost = proposer.propose('lost', { timeout: 2_000 }).catch((error) => error.code);
    await vi.advanceTimersByTimeAsync(5_000);
    expect(await lost).toBe('TROUPE_RAFT_OUTCOME_UNKNOWN');
    fault = 'none';
    await vi.advanceTimersByTimeAsync(1_000);
    await proposer.propose('after');
    expect([...sessions.values()].map(({ replies }) => replies.answeredBelow)).toEqual([2]);
    await close(proposer);
  });
});
