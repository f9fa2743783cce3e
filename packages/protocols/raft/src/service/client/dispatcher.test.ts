import { getEventListeners } from 'node:events';
import { nodeId, TroupeError } from '@troupe/protocol';
import { describe, expect, it, vi } from 'vitest';
import type { RaftReply, RaftRequest, Term } from '../../index.ts';
import { close, newMembers } from './members.fixture.ts';
import type { MemberRef } from './members.ts';

const [a, b] = [nodeId('a'), nodeId('b')];
const refused = (reason: 'not-leader' | 'no-lease'): RaftReply => ({
  kind: 'refused',
  reason,
  leader: null,
  detail: 'it',
});
const member = (request: () => Promise<RaftReply>): MemberRef => ({ ask: { request } }) as unknown as MemberRef;
const answer = (value: unknown): RaftReply => ({ kind: 'read', index: 1 as never, answers: [value] });
const hangs = (): Promise<never> => new Promise(() => {});

describe('a batched request', () => {
  it('is not failed by a late rejection from a former leader', async () => {
    const late = Promise.withResolvers<RaftReply>();
    const leads = Promise.withResolvers<RaftReply>();
    const members = newMembers();
    members.add(
      a,
      member(() => late.promise),
    );
    members.add(
      b,
      member(() => leads.promise),
    );
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('lease');
    const read = reader.read({ kind: 'ask', query: 'x' }, {});
    await null;
    members.reportLeader(b, 2 as Term);
    late.resolve(refused('no-lease'));
    await new Promise((resolve) => setTimeout(resolve, 5));
    leads.resolve({ kind: 'read', index: 1 as never, answers: [{ kind: 'answer', answer: 'y' }] });
    expect(await read).toEqual({ kind: 'answer', answer: 'y' });
    reader.close(new Error('over'));
  });

  it('pauses between attempts while the known leader is out of reach', async () => {
    const members = newMembers();
    let attempts = 0;
    members.add(
      a,
      member(() => (++attempts < 100 ? Promise.reject(new TroupeError('TROUPE_DEAD_REF', 'stopped')) : hangs())),
    );
    members.reportLeader(b, 1 as Term);
    const reader = members.reader('read-index');
    const read = reader.read({ kind: 'ask', query: 'x' }, {});
    await new Promise((resolve) => setImmediate(resolve));
    expect(attempts).toBeLessThan(10);
    members.add(
      b,
      member(async () => answer({ kind: 'answer' })),
    );
    expect(await read).toEqual({ kind: 'answer' });
    reader.close(new Error('over'));
  });

  it('adds one listener to a signal that many calls share, until the last one settles', async () => {
    const members = newMembers();
    const replies = [answer({ kind: 'answer' }), answer({ kind: 'answer' })];
    members.add(
      a,
      member(async () => replies.pop() ?? hangs()),
    );
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('read-index');
    const shared = new AbortController();
    const { signal } = shared;
    const read = () => reader.read({ kind: 'ask', query: 'x' }, { signal });
    await read();
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    const first = read();
    await null;
    const others = [read(), read(), read()];
    await first;
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    shared.abort();
    expect(await Promise.allSettled(others)).toMatchObject(
      Array(3).fill({ reason: { code: 'TROUPE_RAFT_CANCELLED' } }),
    );
    reader.close(new Error('over'));
  });

  it('is resent call by call if its answers are too large together, and keeps the leader', async () => {
    const members = newMembers();
    const sizes: number[] = [];
    const request = async (asked: RaftRequest): Promise<RaftReply> => {
      if (asked.kind !== 'read') throw new Error('unreachable');
      sizes.push(asked.queries.length);
      const queries = asked.queries as { query: string }[];
      if (queries.length > 1 || queries[0]?.query === 'huge')
        throw new TroupeError('TROUPE_FRAME_TOO_LARGE', 'Expected a smaller frame.');
      return { kind: 'read', index: 1 as never, answers: queries };
    };
    members.add(a, { ask: { request } } as unknown as MemberRef);
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('read-index');
    const reads = ['x', 'huge', 'y'].map((query) => reader.read({ kind: 'ask', query }, {}));
    expect(await Promise.allSettled(reads)).toMatchObject([
      { value: { query: 'x' } },
      { reason: { code: 'TROUPE_FRAME_TOO_LARGE' } },
      { value: { query: 'y' } },
    ]);
    expect(sizes).toEqual([3, 1, 1, 1]);
    expect(members.leader).toBe(a);
    reader.close(new Error('over'));
  });

  it('limits the bytes in flight, and reports queued calls as overloaded', async () => {
    const members = newMembers();
    let sent = 0;
    let isOpen = false;
    const request = async (asked: RaftRequest): Promise<RaftReply> => {
      if (asked.kind !== 'propose') throw new Error('unreachable');
      if (!isOpen) {
        isOpen = true;
        return { kind: 'committed', index: 1 as never, results: [{ kind: 'session-opened', session: 1 }] };
      }
      sent += asked.commands.reduce((sum, { bytes }) => sum + bytes, 0);
      return hangs();
    };
    members.add(a, { ask: { request } } as unknown as MemberRef);
    members.reportLeader(a, 1 as Term);
    const proposer = members.proposer({ commandBytesMax: 1 << 23, sessionLifetime: 60_000 });
    const value = 'x'.repeat(1_000_000);
    const ends = await Promise.allSettled(Array.from({ length: 100 }, () => proposer.propose(value, { timeout: 500 })));
    expect(sent).toBeGreaterThan(1 << 23);
    expect(sent).toBeLessThan(1 << 25);
    expect(ends[0]).toMatchObject({ reason: { code: 'TROUPE_RAFT_OUTCOME_UNKNOWN' } });
    expect(ends.at(-1)).toMatchObject({ reason: { code: 'TROUPE_RAFT_OVERLOADED' } });
    await close(proposer);
  });

  it('waits for an answer as long as its caller does', async () => {
    const members = newMembers();
    const given: number[] = [];
    const request = async (_asked: RaftRequest, { timeout }: { timeout: number }): Promise<RaftReply> => {
      given.push(timeout);
      return { kind: 'read', index: 1 as never, answers: ['copied'] };
    };
    members.add(a, { ask: { request } } as unknown as MemberRef);
    const reader = members.reader('read-index');
    expect(await reader.read({ kind: 'position' }, { timeout: 3_600_000 })).toBe('copied');
    expect(given[0]).toBeGreaterThan(3_500_000);
    reader.close(new Error('over'));
  });

  it('starts its timeout at the end of the turn in which it was made', async () => {
    const members = newMembers();
    const given: number[] = [];
    const request = async (_asked: RaftRequest, { timeout }: { timeout: number }): Promise<RaftReply> => {
      given.push(timeout);
      return answer('x');
    };
    members.add(a, { ask: { request } } as unknown as MemberRef);
    using now = vi.spyOn(performance, 'now').mockReturnValue(1_000);
    const reader = members.reader('read-index');
    const read = reader.read({ kind: 'ask', query: 'x' }, { timeout: 4_096 });
    now.mockReturnValue(60_000);
    expect(await read).toBe('x');
    expect(given).toEqual([4_096]);
    reader.close(new Error('over'));
  });

  it('stays with a leader that rejects it temporarily', async () => {
    const members = newMembers();
    let asked = 0;
    const busy: RaftReply = { kind: 'refused', reason: 'transferring', leader: a, detail: 'it' };
    members.add(
      a,
      member(async () => (asked++ < 3 ? busy : answer('x'))),
    );
    members.add(b, member(hangs));
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('read-index');
    expect(await reader.read({ kind: 'ask', query: 'x' }, { timeout: 60_000 })).toBe('x');
    expect(members.leader).toBe(a);
    reader.close(new Error('over'));
  });

  it('leaves a hung member while no leader is known, regardless of the timeout', async () => {
    const members = newMembers();
    members.add(a, member(hangs));
    members.add(
      b,
      member(async () => answer('y')),
    );
    const reader = members.reader('read-index');
    expect(await reader.read({ kind: 'ask', query: 'x' }, { timeout: 3_600_000 })).toBe('y');
    reader.close(new Error('over'));
  });

  it('leaves a hung leader if it is a stale read, without forgetting that leader', async () => {
    const members = newMembers();
    const leader = vi.fn(hangs);
    members.add(a, member(leader));
    members.add(
      nodeId('ended'),
      member(() => Promise.reject(new TroupeError('TROUPE_DEAD_REF', 'Expected an actor.'))),
    );
    members.add(
      b,
      member(async () => answer('y')),
    );
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('stale');
    for (const query of ['first', 'next'])
      expect(await reader.read({ kind: 'ask', query }, { timeout: 3_600_000 })).toBe('y');
    expect(leader).toHaveBeenCalledOnce();
    expect(members.leader).toBe(a);
    reader.close(new Error('over'));
  });

  it('forgets an unresponsive leader once no caller waits for its answer', async () => {
    const members = newMembers();
    members.add(a, member(hangs));
    members.reportLeader(a, 1 as Term);
    const reader = members.reader('read-index');
    await expect(reader.read({ kind: 'ask', query: 'x' }, { timeout: 1 })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_NO_LEADER',
    });
    while (members.leader !== null) await new Promise((resolve) => setTimeout(resolve, 5));
    reader.close(new Error('over'));
  });

  it('is dropped from the queue after it times out, even without a leader', async () => {
    const members = newMembers();
    members.add(
      a,
      member(async () => refused('not-leader')),
    );
    const proposer = members.proposer({ commandBytesMax: 1_000, sessionLifetime: 60_000 });
    await expect(proposer.propose(1, { timeout: 0 })).rejects.toMatchObject({ code: 'TROUPE_RAFT_NO_LEADER' });
    expect((proposer as unknown as { commands: { isIdle: boolean } }).commands.isIdle).toBe(true);
    await close(proposer);
  });

  it('leaves no timer if it is closed before it has a session', async () => {
    const members = newMembers();
    members.add(
      a,
      member(() => Promise.resolve(refused('not-leader'))),
    );
    const proposer = members.proposer({ commandBytesMax: 1_000, sessionLifetime: 60_000 });
    const proposed = proposer.propose(1).catch((error: Error) => error.message);
    await new Promise((resolve) => setTimeout(resolve, 5));
    await close(proposer);
    expect(await proposed).toBe('over');
    await new Promise((resolve) => setTimeout(resolve, 5));
    expect((proposer as unknown as { cancelKeepAlive: unknown }).cancelKeepAlive).toBeUndefined();
  });
});
