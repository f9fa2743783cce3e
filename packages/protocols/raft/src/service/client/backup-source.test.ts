import { type NodeId, nodeId, type Ticks, TroupeError } from '@troupe/protocol';
import { expect, it } from 'vitest';
import type { LogIndex, RaftReply, RaftStatus } from '../../index.ts';
import { backupSource } from './backup-source.ts';
import { newMembers } from './members.fixture.ts';
import type { MemberRef } from './members.ts';

const BEGIN = { kind: 'copy-begin', id: '1', hasTail: false } as const;

it('copies from the most up-to-date follower that is not restoring a log snapshot and has a working disk', async () => {
  const members = newMembers();
  const asked: string[] = [];
  const statuses = new Map<NodeId, RaftStatus>();
  const answer = { kind: 'copy-position', index: 1 as LogIndex, time: 0 as Ticks };
  for (const [name, lastApplied, isRestoring, diskFailure] of [
    ['a', 9, false, null],
    ['b', 9, true, null],
    ['c', 7, false, null],
    ['d', 8, false, null],
    ['e', 9, false, 'it is full'],
  ] as const) {
    const self = nodeId(name);
    const role = name === 'a' ? 'leader' : 'follower';
    statuses.set(self, {
      self,
      role,
      lastApplied,
      isRestoring,
      diskFailure,
      configuration: { witnesses: [] },
    } as never);
    const request = async (): Promise<RaftReply> => {
      asked.push(name);
      return { kind: 'read', index: 1 as LogIndex, answers: [answer] };
    };
    members.add(self, { ask: { request } } as unknown as MemberRef);
  }
  expect(await backupSource(members, members.reader('read-index'), statuses)(BEGIN, {})).toEqual(answer);
  expect(asked).toEqual(['d']);
});

it('does not ask the leader after a follower has used up the timeout', async () => {
  const members = newMembers();
  const asked: string[] = [];
  const statuses = new Map<NodeId, RaftStatus>();
  const late = new TroupeError('TROUPE_ASK_TIMEOUT', 'late');
  for (const role of ['leader', 'follower']) {
    const self = nodeId(role);
    statuses.set(self, { self, role, diskFailure: null, configuration: { witnesses: [] } } as never);
    const request = (): Promise<RaftReply> => {
      asked.push(role);
      return Promise.reject(late);
    };
    members.add(self, { ask: { request } } as unknown as MemberRef);
  }
  await expect(backupSource(members, members.reader('read-index'), statuses)(BEGIN, { timeout: 1 })).rejects.toBe(late);
  expect(asked).toEqual(['follower']);
});
