import { type NodeId, nodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import type { RaftReply, RaftRequest, RaftStatus, Term } from '../../index.ts';
import { configurationOf } from '../../index.ts';
import { newMembers } from './members.fixture.ts';
import type { MemberRef } from './members.ts';
import { committedBefore } from './membership-checks.ts';

const [a, b, c] = [nodeId('a'), nodeId('b'), nodeId('c')];

it('does not take the commit index from a leader that was deposed while it hung', async () => {
  const members = newMembers();
  const statusOf = (self: string, term: number, index: number): RaftReply => {
    const place = { term, commitTerm: term, commitIndex: index, lastLogIndex: index };
    const status = { self, role: 'leader', leader: self, configuration: configurationOf([a, b]), ...place };
    return { kind: 'status', status: status as unknown as RaftStatus };
  };
  const replies = {
    // This member learns of the new leader through the heartbeats that it sends for a read.
    a: async ({ kind }: RaftRequest) => {
      if (kind === 'status') return statusOf('a', 1, 5);
      members.reportLeader(b, 2 as Term);
      return { kind: 'refused', reason: 'not-leader', leader: b, detail: '' };
    },
    b: async ({ kind }: RaftRequest) =>
      kind === 'status' ? statusOf('b', 2, 9) : { kind: 'read', index: 9, answers: [] },
  };
  for (const [id, request] of Object.entries(replies))
    members.add(nodeId(id), { ask: { request } } as unknown as MemberRef);
  members.reportLeader(a, 1 as Term);
  expect(await committedBefore(members, c, {})).toEqual({ index: 9, term: 2 });
});

it('counts a removal once it is committed, even if it appeared between two polls', async () => {
  const members = newMembers();
  const looks: readonly (readonly [voters: readonly NodeId[], lastLogIndex: number, commitIndex: number])[] = [
    [[a, b, c], 5, 5],
    [[a, b], 6, 5],
    [[a, b], 6, 5],
    [[a, b], 7, 6],
  ];
  let look = 0;
  const request = async ({ kind }: RaftRequest) => {
    if (kind === 'read') return { kind: 'read', index: 5, answers: [] };
    const [voters, lastLogIndex, commitIndex] = looks[Math.min(look++, 3)] as (typeof looks)[number];
    const place = { term: 1, commitTerm: 1, lastLogIndex, commitIndex };
    return {
      kind: 'status',
      status: { self: 'a', role: 'leader', leader: 'a', configuration: configurationOf(voters), ...place },
    };
  };
  members.add(a, { ask: { request } } as unknown as MemberRef);
  members.reportLeader(a, 1 as Term);
  expect(await committedBefore(members, c, {})).toEqual({ index: 6, term: 1 });
});
