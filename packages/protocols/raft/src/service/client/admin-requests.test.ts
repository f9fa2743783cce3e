import { type NodeId, nodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import type { RaftReply, RaftRequest, RaftStatus, Term } from '../../index.ts';
import { AdminRequests } from './admin-requests.ts';
import { newMembers } from './members.fixture.ts';
import type { MemberRef, Members } from './members.ts';

const [a, b, c] = [nodeId('a'), nodeId('b'), nodeId('c')];
const transfer: RaftRequest = { kind: 'transfer-leadership', to: b };
const never = new Promise<never>(() => {});

function membersOf(replies: Readonly<Record<string, (request: RaftRequest) => RaftReply | Promise<never>>>): Members {
  const members = newMembers();
  for (const [id, reply] of Object.entries(replies)) {
    const request = async (asked: RaftRequest) => reply(asked);
    members.add(nodeId(id), { ask: { request } } as unknown as MemberRef);
  }
  return members;
}

describe('a request for the leader', () => {
  it('tries a transfer three times if the leader reports that it still leads', async () => {
    let asked = 0;
    const members = membersOf({
      a: () => {
        asked++;
        return { kind: 'outcome-unknown', leader: a };
      },
    });
    members.reportLeader(a, 1 as Term);
    const admin = new AdminRequests(members);
    await expect(admin.leader(transfer, { repeats: true })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_TRANSFER_FAILED',
      data: { leader: a, node: b },
    });
    expect(asked).toBe(3);
    expect(members.leader).toBe(a);
  });

  it('is repeated if a member other than the intended one took over', async () => {
    const handed: string[] = [];
    const hands = (from: NodeId, to: NodeId, term: number) => (): RaftReply => {
      handed.push(from);
      return { kind: 'leadership-transferred', leader: to, term: term as Term };
    };
    const members = membersOf({ a: hands(a, c, 2), c: hands(c, b, 3) });
    members.reportLeader(a, 1 as Term);
    const reply = await new AdminRequests(members).leader(transfer, { repeats: true, timeout: 60_000 });
    expect(reply).toMatchObject({ leader: b });
    expect(handed).toEqual(['a', 'c']);
  });

  it('goes only to the leader, which is found first even if a member hangs', async () => {
    const status = { kind: 'status', status: { leader: c, term: 2 } as RaftStatus } as const;
    const done: RaftReply = { kind: 'leadership-transferred', leader: b, term: 3 as Term };
    const changes: string[] = [];
    const replies = (id: string) => (request: RaftRequest) => {
      if (request.kind === 'status') return id === 'a' ? never : status;
      changes.push(id);
      return done;
    };
    const members = membersOf({ a: replies('a'), b: replies('b'), c: replies('c') });
    expect(await new AdminRequests(members).leader(transfer, { timeout: 60_000 })).toEqual(done);
    expect(changes).toEqual(['c']);
  });

  describe('if the leader hangs and another is elected', () => {
    function hung() {
      const asked: RaftRequest[] = [];
      const members: Members = membersOf({
        a: () => {
          members.reportLeader(b, 2 as Term);
          return never;
        },
        b: (request) => {
          asked.push(request);
          return { kind: 'leadership-transferred', leader: b, term: 2 as Term };
        },
      });
      members.reportLeader(a, 1 as Term);
      return { admin: new AdminRequests(members), asked };
    }

    it.each([b, null])('goes to the new leader if it is a transfer to %s', async (to) => {
      const { admin, asked } = hung();
      const reply = await admin.leader(
        { kind: 'transfer-leadership', to },
        { repeats: to !== null, timeout: 3_600_000 },
      );
      expect(reply).toMatchObject({ leader: b });
      expect(asked).toEqual([transfer]);
    });

    it('is neither awaited nor repeated if it is a membership change', async () => {
      const { admin, asked } = hung();
      const change: RaftRequest = { kind: 'change-membership', change: { kind: 'leave-joint' } };
      await expect(admin.leader(change, { timeout: 3_600_000 })).rejects.toMatchObject({
        code: 'TROUPE_RAFT_OUTCOME_UNKNOWN',
      });
      expect(asked).toEqual([]);
    });
  });
});

it('a read at one member is retried while there is no leader, until it times out', async () => {
  let asked = 0;
  const refused: RaftReply = { kind: 'refused', reason: 'not-leader', leader: null, detail: 'a leader' };
  const answer = { kind: 'read', index: 1, answers: ['x'] } as unknown as RaftReply;
  const members = membersOf({ a: () => (asked++ < 3 ? refused : answer) });
  const admin = new AdminRequests(members);
  const read: RaftRequest = { kind: 'read', queries: ['x'], consistency: 'read-index' };
  expect(await admin.one(a, read, { timeout: 60_000 })).toBe(answer);
  asked = -1_000_000;
  await expect(admin.one(a, read, { timeout: 30 })).rejects.toMatchObject({ code: 'TROUPE_RAFT_NO_LEADER' });
});
