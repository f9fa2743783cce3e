import { describe, expect, it } from 'vitest';
import { A, B, C, Group, Member, type Setting } from '../by-hand.fixture.ts';

/** Returns the last included index of each log snapshot that each member has taken. */
function taken(group: Group): ReadonlyMap<string, readonly number[]> {
  const indices = (member: Member) =>
    member.indications.flatMap((each) => (each.kind === 'log-snapshot-taken' ? [each.lastIncludedIndex] : []));
  return new Map([...group.members].map(([id, member]) => [id, indices(member)]));
}

/** Commits the given number of commands, one at a time. */
function go(group: Group, entries: number): void {
  const leader = group.leader() as Member;
  for (let n = 0; n < entries; n++) {
    leader.propose(n);
    group.deliver();
    group.beat(leader);
  }
}

/** Checks that over ten snapshot intervals each member takes its snapshots, never at the same time as another. */
function expectTurns(group: Group, round: number): void {
  for (const member of group.members.values()) member.indications.length = 0;
  go(group, 10 * round);
  const all = [...taken(group)].flatMap(([id, indices]) => indices.map((index) => ({ id, index })));
  all.sort((a, b) => a.index - b.index);
  expect(all.length).toBeGreaterThanOrEqual(29);
  all.slice(1).forEach(({ id, index }, before) => {
    expect(id).not.toBe(all[before]?.id);
    expect(index - (all[before]?.index ?? 0)).toBeGreaterThanOrEqual(round / 3 - 1);
  });
}

describe('log snapshots of several voters', () => {
  const ROUND = 30;

  for (const [what, options] of [
    ['entries', { snapshotEntries: ROUND }],
    // Each entry counts as 72 bytes.
    ['bytes', { snapshotEntries: 10_000, snapshotBytes: ROUND * 72 }],
  ] as const satisfies readonly (readonly [string, Setting])[])
    it(`are staggered by ${what}, also after a restart or an installed snapshot`, () => {
      const group = new Group([A, B, C], () => ({ ...options, retainedEntries: 0 }));
      group.elect(A);
      go(group, 2 * ROUND);
      group.restart(B);
      group.cut.add(C);
      go(group, ROUND);
      group.cut.clear();
      go(group, 1);
      expect(group.member(C).indications.map(({ kind }) => kind)).toContain('log-snapshot-installed');
      expectTurns(group, ROUND);
    });

  it('stay staggered after the interval is made longer', () => {
    for (let entries = ROUND; entries < 2 * ROUND; entries += 5) {
      const options = { nodes: [A, B, C], retainedEntries: 0 };
      const group = new Group([A, B, C], () => ({ ...options, snapshotEntries: ROUND, snapshotBytes: 0 }));
      group.elect(A);
      go(group, ROUND + entries);
      const longer = { ...options, snapshotEntries: 1.5 * ROUND, snapshotBytes: 0 };
      for (const { id, stable } of group.members.values()) group.members.set(id, new Member(id, longer, [...stable]));
      group.elect(A);
      go(group, 2 * ROUND);
      expectTurns(group, 1.5 * ROUND);
    }
  });
});

describe('a log snapshot that is slow to serialize', () => {
  it('covers the index at which it began, and later entries are kept', () => {
    const group = new Group([A, B, C], () => ({ retainedEntries: 0 }));
    const leader = group.elect(A);
    leader.propose('before');
    group.deliver();
    leader.pauses = 3;
    const id = leader.request({ kind: 'take-snapshot' });
    for (let n = 0; n < 3; n++) {
      expect(leader.replies.has(id)).toBe(false);
      leader.propose(n);
      group.deliver();
      leader.proceed();
    }
    expect(leader.reply(id, 'snapshot-taken').lastIncludedIndex).toBe(2);
    expect(leader.status).toMatchObject({ firstLogIndex: 3, lastLogIndex: 5 });
    const again = group.restart(A);
    expect(again.applied).toEqual(['before']);
    group.elect(A);
    expect(again.applied).toEqual(['before', 0, 1, 2]);
  });
});

describe('a log snapshot that is slow to write', () => {
  it('delays a vote by at most one part, and counts once all parts are durable', () => {
    const group = new Group([A, B, C], () => ({ snapshotChunkBytes: 1, retainedEntries: 0 }));
    group.elect(A);
    const member = group.member(B);
    group.member(A).propose('x'.repeat(40));
    group.deliver();
    group.beat(group.member(A));
    member.syncs = false;
    const id = member.request({ kind: 'take-snapshot' });
    expect(member.writes.map(({ record }) => record.kind)).toEqual(['log-snapshot-part']);
    member.missLeader();
    const { term, lastLogIndex } = member.status;
    const vote = { kind: 'request-vote', term: term + 1, lastLogIndex, lastLogTerm: term, isTransfer: false } as const;
    member.receive(C, vote as never).sync(1);
    // One write for the new term, and one for the vote.
    expect(member.writes.map(({ record }) => record.kind)).toEqual(['hard-state', 'hard-state', 'log-snapshot-part']);
    member.sync(2);
    expect(member.said(C, 'request-vote-reply').voteGranted).toBe(true);
    expect(member.restarted().status.firstLogIndex).toBe(1);
    while (member.writes.length > 0) {
      expect(member.replies.has(id)).toBe(false);
      member.sync(1);
    }
    const { lastIncludedIndex } = member.reply(id, 'snapshot-taken');
    const again = member.restarted();
    expect(again.status.firstLogIndex).toBe(lastIncludedIndex + 1);
    expect(again.applied).toEqual(['x'.repeat(40)]);
  });
});
