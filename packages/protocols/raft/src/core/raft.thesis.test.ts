/**
 * Tests the additions that Ongaro's thesis makes to the paper, section by section: leadership transfer, membership,
 * compaction, clients and PreVote.
 */
import type { NodeId, RequestId, Ticks } from '@troupe/protocol';
import type { StateMachine } from '@troupe/state-machine';
import {
  plainFromBytes,
  plainToBytes,
  type SessionCommand,
  type SessionResult,
  withSessions,
} from '@troupe/state-machine';
import { describe, expect, test } from 'vitest';
import { A, at, B, C, D, E, Group, ids, logOf, Member, type Setting, term, votersOnly } from './by-hand.fixture.ts';
import type { MembershipChange, NodeChange } from './log/entry.ts';
import type { RaftReply } from './requests/requests.ts';

function add(node: NodeId): MembershipChange {
  return { kind: 'simple', change: { kind: 'add-voter', node } };
}

function remove(node: NodeId): MembershipChange {
  return { kind: 'simple', change: { kind: 'remove', node } };
}

function change(leader: Member, asked: MembershipChange): RequestId {
  return leader.request({ kind: 'change-membership', change: asked });
}

function replyOf(member: Member, id: RequestId): RaftReply | undefined {
  return member.replies.get(id);
}

function beats(group: Group, leader: Member, count = 3): void {
  for (let beat = 0; beat < count; beat++) group.beat(leader);
}

describe('§3.10 leadership transfer', () => {
  function transfer(leader: Member, to: NodeId | null = B): RequestId {
    return leader.request({ kind: 'transfer-leadership', to });
  }

  test('§3.10 the target campaigns immediately and wins, and the old leader follows it', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true, preVote: true }));
    const leader = group.elect(A);
    const id = transfer(leader);
    group.deliver();
    expect(group.member(B).status).toMatchObject({ role: 'leader', term: 2 });
    group.beat(group.member(B));
    expect(leader.status).toMatchObject({ role: 'follower', leader: B });
    expect(leader.reply(id, 'leadership-transferred')).toMatchObject({ leader: B, term: 2 });
  });

  test('§3.10 the leader rejects commands during a transfer', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    transfer(leader);
    const refused = leader.propose('x');
    expect(leader.reply(refused, 'refused').reason).toBe('transferring');
  });

  test('§3.10 the leader first brings the target’s log up to date', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.cut.add(B);
    leader.propose('x');
    group.deliver();
    transfer(leader);
    expect(leader.take('timeout-now')).toEqual([]);
    group.cut.clear();
    group.beat(leader);
    expect(group.member(B).role).toBe('leader');
    expect(group.member(B).applied).toEqual(['x']);
  });

  test('§3.10 a transfer is aborted after an election timeout, and commands are accepted again', () => {
    const group = new Group([A, B, C], () => ({ electionTimeoutTicks: 150 as Ticks }));
    const leader = group.elect(A);
    group.cut.add(B);
    leader.propose('x');
    group.deliver();
    transfer(leader);
    expect(leader.timer('transfer')).toBe(150);
    leader.fire('transfer');
    const id = leader.propose('y');
    group.deliver();
    expect(leader.reply(id, 'committed').results).toEqual([2]);
  });

  test('§3.10 a target that was unresponsive for an election timeout is rejected, and commands continue', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true }));
    const leader = group.elect(A);
    group.deliver();
    // Starts a new check-quorum period. All followers answered in the previous one.
    leader.fire('check-quorum');
    group.cut.add(B);
    group.beat(leader);
    leader.fire('check-quorum');
    const refused = leader.reply(transfer(leader), 'refused');
    expect(refused).toMatchObject({ reason: 'not-heard', leader: A });
    const id = leader.propose('x');
    group.deliver();
    leader.reply(id, 'committed');
    transfer(leader, C);
    group.deliver();
    expect(group.member(C).role).toBe('leader');
  });

  test('§3.10 without a target, leadership goes to an up-to-date member', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.cut.add(B);
    leader.propose('x');
    group.deliver();
    group.cut.clear();
    transfer(leader, null);
    group.deliver();
    expect(group.member(C).role).toBe('leader');
  });
});

describe('§4.1 safety of single-server changes', () => {
  test('§4.1 a change takes effect on each member as soon as its entry is in that member’s log', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.cut.add(B).add(C);
    group.join(D);
    change(leader, add(D));
    expect(leader.status.configuration).toEqual(votersOnly(A, B, C, D));
    expect(leader.status.commitIndex).toBe(1);
    // Two of four voters are not a majority.
    group.deliver();
    beats(group, leader);
    expect(group.member(D).status.configuration).toEqual(votersOnly(A, B, C, D));
    expect(leader.status.commitIndex).toBe(1);
    group.cut.delete(B);
    beats(group, leader);
    expect(leader.status.commitIndex).toBe(2);
  });

  test('§4.1 a member votes for a candidate that is not in its configuration', () => {
    const voter = new Member(B);
    const empty = { lastLogIndex: at(0), lastLogTerm: term(0) };
    voter.receive(D, { kind: 'request-vote', term: term(1), ...empty, isTransfer: false });
    expect(voter.said(D, 'request-vote-reply')).toMatchObject({ term: 1, voteGranted: true });
  });

  test('§4.1 a change is rejected until the previous one is committed', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.join(D);
    const first = change(leader, add(D));
    const second = change(leader, add(E));
    expect(leader.reply(second, 'refused').reason).toBe('change-in-progress');
    beats(group, leader);
    expect(leader.reply(first, 'membership-changed').configuration).toEqual(votersOnly(A, B, C, D));
    expect(replyOf(leader, change(leader, add(E)))).toBeUndefined();
  });

  test('§4.1 a change meant for another set of voters is rejected, even with no change in progress', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.join(D);
    change(leader, add(D));
    beats(group, leader);
    const meantFor = (...ifVoters: NodeId[]) => leader.request({ kind: 'change-membership', change: add(E), ifVoters });
    expect(leader.reply(meantFor(A, B, C), 'refused').reason).toBe('change-in-progress');
    expect(replyOf(leader, meantFor(A, B, C, D))).toBeUndefined();
  });

  test('§4.1 a change is rejected until an entry of the leader’s own term is committed', () => {
    const group = new Group([A, B, C], () => ({ log: logOf(1), term: 1 }));
    group.loses = ({ message }) => message.kind === 'append-entries-reply';
    const leader = group.elect(A);
    expect(leader.reply(change(leader, add(D)), 'refused').reason).toBe('change-in-progress');
    group.loses = () => false;
    beats(group, leader);
    expect(replyOf(leader, change(leader, add(D)))).toBeUndefined();
  });

  test.each<[string, NodeChange, string]>([
    ['adding an existing voter', { kind: 'add-voter', node: B }, 'B'],
    ['removing a non-member', { kind: 'remove', node: E }, 'E'],
  ])('§4.1 a change without effect is rejected: %s', (_, asked) => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    const before = leader.entries.length;
    const id = change(leader, { kind: 'simple', change: asked });
    expect(leader.reply(id, 'refused').reason).toBe('invalid-change');
    expect(leader.entries).toHaveLength(before);
  });
});

describe('§4.2 availability', () => {
  test('§4.2.1 a new server catches up as a learner, and may then be made a voter', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    for (let n = 0; n < 10; n++) leader.propose(n);
    group.deliver();
    const learner = group.join(D);
    change(leader, { kind: 'simple', change: { kind: 'add-learner', node: D } });
    beats(group, leader);
    expect(leader.status.progress.find(({ node }) => node === D)?.matchIndex).toBe(leader.status.lastLogIndex);
    change(leader, add(D));
    beats(group, leader);
    expect(learner.status).toMatchObject({ role: 'follower', configuration: votersOnly(A, B, C, D) });
  });

  test('§4.2.2 a removed leader leads until its removal is committed, and then another member does', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    const id = change(leader, remove(A));
    beats(group, leader, 1);
    expect(leader.reply(id, 'membership-changed').configuration).toEqual(votersOnly(B, C));
    expect(leader.role).not.toBe('leader');
    const next = group.leader() ?? group.elect(B);
    next.propose('x');
    group.deliver();
    expect(next.applied).toEqual(['x']);
  });

  test('§4.2.2 in a pair, a member that alone has logged its removal is re-elected and then leaves', () => {
    const group = new Group([A, B]);
    const leader = group.elect(A);
    group.beat(leader);
    group.cut.add(B);
    change(leader, remove(A));
    group.deliver();
    const restarted = group.restart(A);
    group.cut.clear();
    expect(restarted.status.configuration).toEqual(votersOnly(B));
    // B needs the vote of A, whose log is ahead.
    group.member(B).standForElection();
    group.deliver();
    expect(group.member(B).role).not.toBe('leader');
    restarted.standForElection();
    group.deliver();
    expect(group.member(B).indications).toContainEqual({ kind: 'leader-changed', leader: A, term: restarted.term });
    expect(group.member(B).status).toMatchObject({ role: 'leader', configuration: votersOnly(B) });
  });

  test('§4.2.3 a follower ignores vote requests for the minimum election timeout after a heartbeat', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true }));
    const leader = group.elect(A);
    group.beat(leader);
    const follower = group.member(B);
    follower.take('append-entries-reply');
    follower.receive(C, {
      kind: 'request-vote',
      term: term(9),
      lastLogIndex: at(9),
      lastLogTerm: term(8),
      isTransfer: false,
    });
    expect(follower.status).toMatchObject({ term: 1, leader: A });
    expect(follower.take('request-vote-reply').some(({ message }) => message.voteGranted)).toBe(false);
    follower.missLeader();
    follower.receive(C, {
      kind: 'request-vote',
      term: term(9),
      lastLogIndex: at(9),
      lastLogTerm: term(8),
      isTransfer: false,
    });
    expect(follower.said(C, 'request-vote-reply')).toMatchObject({ term: 9, voteGranted: true });
  });

  test('§4.2.3 leader stickiness does not apply to the vote requests of a leadership transfer', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true }));
    group.beat(group.elect(A));
    const follower = group.member(B);
    follower.receive(C, {
      kind: 'request-vote',
      term: term(9),
      lastLogIndex: at(9),
      lastLogTerm: term(8),
      isTransfer: true,
    });
    expect(follower.said(C, 'request-vote-reply')).toMatchObject({ term: 9, voteGranted: true });
  });
});

describe('§4.3 arbitrary changes by joint consensus', () => {
  test('§4.3 a joint configuration without autoLeave ends on request', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    for (const node of [D, E]) group.join(node);
    change(leader, {
      kind: 'joint',
      changes: [
        { kind: 'add-voter', node: D },
        { kind: 'add-voter', node: E },
        { kind: 'remove', node: C },
      ],
      autoLeave: false,
    });
    beats(group, leader);
    expect(leader.status.configuration).toMatchObject({ voters: [A, B, D, E], outgoing: [A, B, C] });
    const id = change(leader, { kind: 'leave-joint' });
    beats(group, leader);
    expect(leader.reply(id, 'membership-changed').configuration).toEqual(votersOnly(A, B, D, E));
  });

  test('§4.3 during a transfer the successor ends a joint configuration, or the leader does if it fails', () => {
    for (const takesOver of [true, false]) {
      const group = new Group([A, B, C, D]);
      const leader = group.elect(A);
      const changes: NodeChange[] = [{ kind: 'remove', node: D }];
      const id = change(leader, { kind: 'joint', changes, autoLeave: true });
      leader.request({ kind: 'transfer-leadership', to: B });
      group.loses = ({ message }) => message.kind === 'timeout-now' && !takesOver;
      group.deliver();
      if (!takesOver) {
        leader.fire('transfer');
        group.deliver();
        expect(leader.reply(id, 'membership-changed').configuration).toEqual(votersOnly(A, B, C));
      }
      expect(group.leader()?.id).toBe(takesOver ? B : A);
      expect(group.leader()?.status.configuration).toEqual(votersOnly(A, B, C));
    }
  });

  test('§4.3 a leader that is elected in a joint configuration ends it', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.join(D);
    // C_old,new reaches every member, and the leader fails before it learns that the entry is committed.
    group.loses = ({ from, message }) => from !== A && message.kind === 'append-entries-reply';
    change(leader, {
      kind: 'joint',
      changes: [
        { kind: 'add-voter', node: D },
        { kind: 'remove', node: C },
      ],
      autoLeave: true,
    });
    group.deliver();
    expect(group.member(B).status.configuration.outgoing).toEqual([A, B, C]);
    group.loses = () => false;
    group.cut.add(A);
    const next = group.elect(B);
    beats(group, next);
    expect(next.status.configuration).toEqual(votersOnly(A, B, D));
  });
});

describe('§5 log compaction', () => {
  test('§5.1.1 members take snapshots independently at different indices, and reach the same state', () => {
    const entries = new Map([
      [A, 5],
      [B, 3],
      [C, 7],
    ]);
    const group = new Group([A, B, C], (id) => ({ snapshotEntries: entries.get(id) as number, retainedEntries: 0 }));
    const leader = group.elect(A);
    for (let n = 0; n < 8; n++) {
      leader.propose(n);
      group.deliver();
    }
    beats(group, leader);
    // A takes a snapshot after entry 5, B after entries 2, 5 and 8, and C after entry 3.
    expect([A, B, C].map((id) => group.member(id).status.firstLogIndex)).toEqual([6, 9, 4]);
    for (const id of [A, B, C]) expect(group.restart(id).status.firstLogIndex).toBeGreaterThan(1);
    beats(group, group.elect(C));
    for (const id of [A, B, C]) expect(group.member(id).applied).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
  });

  test('§5.1.2 a snapshot is taken automatically after snapshotEntries entries are applied', () => {
    const group = new Group([A, B, C], () => ({ snapshotEntries: 8, retainedEntries: 0 }));
    const leader = group.elect(A);
    for (let n = 0; n < 7; n++) leader.propose(n);
    group.deliver();
    expect(leader.status.firstLogIndex).toBe(9);
    expect(group.restart(A).applied).toEqual([0, 1, 2, 3, 4, 5, 6]);
  });

  test('§5.1.2 a snapshot is taken after snapshotBytes, and retainedBytes limits the entries kept', () => {
    // A no-op counts as 128 bytes, and each 8-byte command as 72.
    const options = { snapshotEntries: 1_000, snapshotBytes: 128 + 6 * 72, retainedBytes: 2 * 72 };
    const group = new Group([A, B, C], () => options);
    const leader = group.elect(A);
    for (let n = 0; n < 5; n++) leader.propose(n);
    group.deliver();
    expect(leader.status.firstLogIndex).toBe(1);
    leader.propose(5);
    group.deliver();
    expect(leader.status).toMatchObject({ firstLogIndex: 6, lastLogIndex: 7 });
    expect(group.restart(A).applied).toEqual([0, 1, 2, 3, 4, 5]);
  });

  test('§5.1 entries that a follower may still need are retained after a snapshot', () => {
    const group = new Group([A, B, C], () => ({ retainedEntries: 3 }));
    const leader = group.elect(A);
    group.cut.add(C);
    for (let n = 0; n < 2; n++) leader.propose(n);
    group.deliver();
    const id = leader.request({ kind: 'take-snapshot' });
    expect(leader.reply(id, 'snapshot-taken').lastIncludedIndex).toBe(3);
    group.cut.clear();
    let chunks = 0;
    group.loses = ({ message }) => {
      if (message.kind === 'install-snapshot') chunks++;
      return false;
    };
    beats(group, leader);
    expect(chunks).toBe(0);
    expect(group.member(C).applied).toEqual([0, 1]);
  });

  test('§5.1 the log is discarded only once the snapshot is on disk', () => {
    const member = new Member(A, { nodes: [A], retainedEntries: 0 }).standForElection();
    member.propose('x');
    member.syncs = false;
    member.request({ kind: 'take-snapshot' });
    const again = member.restarted();
    expect(again.standForElection().applied).toEqual(['x']);
    member.sync();
    const after = member.restarted();
    expect(after.applied).toEqual(['x']);
    expect(after.entries).toEqual([]);
  });
});

describe('§6.2 a leader that has lost its quorum', () => {
  test('§6.2 it steps down if no majority answers within an election timeout', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true, electionTimeoutTicks: 150 as Ticks }));
    const leader = group.elect(A);
    group.beat(leader);
    expect(leader.timer('check-quorum')).toBe(150);
    leader.fire('check-quorum');
    expect(leader.role).toBe('leader');
    group.cut.add(B).add(C);
    group.beat(leader);
    const id = leader.propose('x');
    leader.fire('check-quorum');
    expect(leader.role).not.toBe('leader');
    expect(leader.reply(id, 'outcome-unknown').leader).toBeNull();
  });

  test('§6.2 it does not count replies from a learner towards the quorum', () => {
    const group = new Group([A, B, C], () => ({ checkQuorum: true }));
    const leader = group.elect(A);
    group.join(D, { checkQuorum: true });
    change(leader, { kind: 'simple', change: { kind: 'add-learner', node: D } });
    beats(group, leader);
    leader.fire('check-quorum');
    group.cut.add(B).add(C);
    group.beat(leader);
    leader.fire('check-quorum');
    expect(leader.role).not.toBe('leader');
  });
});

describe('§6.3 client sessions', () => {
  const counter: StateMachine<{ sum: number }, number, null, number, number> = {
    create: () => ({ sum: 0 }),
    apply(state, by) {
      state.sum += by;
      return state.sum;
    },
    query: ({ sum }) => sum,
    snapshot: plainToBytes,
    restore: (data) => plainFromBytes(data) as { sum: number },
  };

  const add = (session: number, sequence: number, by: number): SessionCommand<number> => {
    return { kind: 'session-command', session, sequence, answeredBelow: 0, command: by };
  };

  /** Applies the commands in a member's log to a machine with sessions. Returns their results and the final sum. */
  function resultsOf(member: Member): { readonly results: readonly SessionResult<number>[]; readonly sum: number } {
    const machine = withSessions(counter, { lifetimeTicks: 1_000 as Ticks });
    const state = machine.create();
    const results = member.entries.flatMap(({ kind, data, time }, place) =>
      kind === 'command' ? [machine.apply(state, data as SessionCommand<number>, { index: at(place + 1), time })] : [],
    );
    return { results, sum: machine.query(state, null) };
  }

  test('§6.3 a command that is retried at another leader is applied once and gets the same result', () => {
    const group = new Group([A, B, C]);
    const first = group.elect(A);
    const session = first.reply(openedBy(group, first), 'committed').index;
    first.propose(add(session, 0, 5));
    group.deliver();
    // The reply is lost, so the client retries at the next leader.
    group.cut.add(A);
    const next = group.elect(B);
    next.propose(add(session, 0, 5));
    next.propose(add(session, 1, 1));
    group.deliver();
    const { results, sum } = resultsOf(next);
    expect(sum).toBe(6);
    expect(results.slice(1)).toEqual([
      { kind: 'done', result: 5 },
      { kind: 'done', result: 5 },
      { kind: 'done', result: 6 },
    ]);
  });

  test('§6.3 an idle session expires by log time, and its later commands are not applied', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    const session = leader.reply(openedBy(group, leader), 'committed').index;
    leader.now = 2_000;
    leader.propose(add(session, 0, 5));
    group.deliver();
    for (const id of [A, B, C]) {
      const { results, sum } = resultsOf(group.member(id));
      expect(results.at(-1)).toEqual({ kind: 'session-refused', reason: 'session-expired' });
      expect(sum).toBe(0);
    }
  });

  function openedBy(group: Group, leader: Member): RequestId {
    const id = leader.propose({ kind: 'open-session' });
    group.deliver();
    return id;
  }
});

describe('§6.4 reads without the log', () => {
  function ready(setting: Setting = {}): { readonly group: Group; readonly leader: Member } {
    const group = new Group([A, B, C], () => setting);
    const leader = group.elect(A);
    leader.propose('x');
    group.deliver();
    return { group, leader };
  }

  test('§6.4 a read sees everything committed before it arrived, and writes nothing', () => {
    const { group, leader } = ready();
    const records = leader.stable.length;
    const id = leader.read();
    expect(leader.replies.has(id)).toBe(false);
    group.deliver();
    expect(leader.reply(id, 'read').answers).toEqual([['x']]);
    expect(leader.stable).toHaveLength(records);
  });

  test('§6.4 replies to heartbeats sent before the read arrived do not count', () => {
    const { group, leader } = ready();
    leader.fire('heartbeat');
    const early = new Map([B, C].map((node) => [node, leader.outbox.find(({ to }) => to === node)?.message]));
    leader.outbox = [];
    group.loses = ({ message }) => message.kind === 'append-entries';
    const id = leader.read();
    group.deliver();
    for (const [node, message] of early) {
      group.member(node).receive(A, message!);
      for (const reply of group.member(node).take('append-entries-reply')) leader.receive(node, reply.message);
    }
    expect(leader.replies.has(id)).toBe(false);
  });

  test('§6.4 many reads share one round of heartbeats', () => {
    const { group, leader } = ready();
    leader.take('append-entries');
    const reads = Array.from({ length: 50 }, () => leader.read());
    let heartbeats = 0;
    group.loses = ({ message }) => {
      if (message.kind === 'append-entries') heartbeats++;
      return false;
    };
    group.deliver();
    for (const id of reads) leader.reply(id, 'read');
    expect(heartbeats).toBeLessThanOrEqual(4);
  });

  test('§6.4 an unresponsive member is not sent a heartbeat for every round of reads', () => {
    const { group, leader } = ready();
    let sent = 0;
    group.loses = ({ to, message }) => {
      if (to !== C || message.kind !== 'append-entries') return false;
      sent++;
      return true;
    };
    for (let n = 0; n < 1_000; n++) {
      const id = leader.read();
      group.deliver();
      leader.reply(id, 'read');
    }
    expect(sent).toBeLessThan(100);
    group.loses = () => false;
    group.beat(leader);
    group.loses = ({ to }) => to === B;
    const id = leader.read();
    group.deliver();
    expect(leader.reply(id, 'read').answers).toEqual([['x']]);
  });

  test('§6.4 a follower gets the read index from the leader, applies up to it, and answers', () => {
    const { group } = ready();
    const follower = group.member(B);
    expect(follower.applied).toEqual([]);
    const id = follower.read();
    group.deliver();
    expect(follower.reply(id, 'read').answers).toEqual([['x']]);
  });

  test('§6.4 a follower can reach the read index by installing a log snapshot', () => {
    const { group, leader } = ready({ retainedEntries: 0 });
    group.loses = ({ to, message }) => to === C && message.kind === 'append-entries' && message.entries.length > 0;
    leader.propose('y');
    group.deliver();
    const id = group.member(C).read();
    group.deliver();
    expect(group.member(C).replies.has(id)).toBe(false);
    leader.request({ kind: 'take-snapshot' });
    beats(group, leader);
    expect(group.member(C).reply(id, 'read').answers).toEqual([['x', 'y']]);
  });

  test('§6.4 a stale read answers from the member’s local state', () => {
    const { group } = ready();
    const follower = group.member(B);
    expect(follower.reply(follower.read('stale'), 'read').answers).toEqual([[]]);
  });
});

describe('§6.4.1 reads by lease', () => {
  const SETTING: Setting = {
    checkQuorum: true,
    leaseReads: { driftPerMillionMax: 100_000 },
    electionTimeoutTicks: 150 as Ticks,
    heartbeatTicks: 30 as Ticks,
  };

  function leased(): { readonly group: Group; readonly leader: Member } {
    const group = new Group([A, B, C], () => SETTING);
    const leader = group.elect(A);
    leader.propose('x');
    group.deliver();
    group.beat(leader);
    return { group, leader };
  }

  test('§6.4.1 while the lease lasts a read needs no message', () => {
    const { leader } = leased();
    leader.outbox = [];
    expect(leader.reply(leader.read('lease'), 'read').answers).toEqual([['x']]);
    expect(leader.outbox).toEqual([]);
  });

  test('§6.4.1 a lease starts when the heartbeats are sent, and lasts an election timeout less drift', () => {
    const { leader, group } = leased();
    // Sent at 0 and answered at 100, so the lease lasts until 150 / 1.1.
    leader.fire('heartbeat');
    leader.now = 100;
    group.deliver();
    leader.now = 130;
    leader.reply(leader.read('lease'), 'read');
    leader.now = 137;
    const late = leader.read('lease');
    expect(leader.replies.has(late)).toBe(false);
    group.deliver();
    leader.reply(late, 'read');
  });

  test('§6.4.1 a partitioned leader stops answering before another can be elected', () => {
    const { leader, group } = leased();
    group.cut.add(A);
    for (const member of group.members.values()) member.now = 150;
    const next = group.elect(B);
    next.propose('new');
    group.deliver();
    const id = leader.read('lease');
    group.deliver();
    expect(leader.replies.get(id)?.kind).not.toBe('read');
  });

  test('§6.4.1 a leader gives up its lease when it tells another member to campaign', () => {
    const { leader, group } = leased();
    leader.request({ kind: 'transfer-leadership', to: B });
    expect(leader.outbox.some(({ message }) => message.kind === 'timeout-now')).toBe(true);
    const id = leader.read('lease');
    expect(leader.replies.get(id)?.kind).not.toBe('read');
    group.deliver();
  });

  test('§6.4.1 only members with leader stickiness count towards a lease, even if others answer sooner', () => {
    const group = new Group([A, B, C], (id) => ({
      ...SETTING,
      checkQuorum: id !== B,
      ...(id === B && { leaseReads: null }),
    }));
    const leader = group.elect(A);
    leader.propose('x');
    group.deliver();
    group.cut.add(C);
    leader.now = 200;
    group.beat(leader);
    expect(leader.status.progress.map(({ node, shieldTicks }) => [node, shieldTicks])).toEqual([
      [B, 0],
      [C, 150],
    ]);
    const waits = leader.read('lease');
    expect(leader.replies.has(waits)).toBe(false);
    group.cut.clear();
    group.beat(leader);
    leader.outbox = [];
    expect(leader.reply(leader.read('lease'), 'read').answers).toEqual([['x']]);
    expect(leader.outbox).toEqual([]);
  });

  test.each<[string, Setting]>([
    ['do not check their quorum', { checkQuorum: false, leaseReads: null }],
    ['have leases off, so they depose a leader that is reported as stopped', { leaseReads: null }],
    ['have shorter election timeouts', { electionTimeoutTicks: 149 as Ticks }],
  ])('§6.4.1 a lease read is rejected immediately if too many other members %s', (_, others) => {
    const group = new Group([A, B, C], (id) => ({ ...SETTING, ...(id !== A && others) }));
    const leader = group.elect(A);
    leader.propose('x');
    group.deliver();
    group.beat(leader);
    expect(leader.status.leaseUntil).toBeNull();
    const { reason, detail } = leader.reply(leader.read('lease'), 'refused');
    expect([reason, detail]).toEqual(['no-lease', expect.stringContaining('at least 150. These members have less')]);
    // A read-index read still works.
    const read = leader.read();
    group.deliver();
    expect(leader.reply(read, 'read').answers).toEqual([['x']]);
  });

  test('§6.4.1 leases are off by default', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    expect(leader.reply(leader.read('lease'), 'refused').reason).toBe('no-lease');
  });
});

describe('§9.6 PreVote', () => {
  const SETTING: Setting = { preVote: true };

  test('§9.6 a member requests pre-votes before it campaigns, without changing its term or vote', () => {
    const member = new Member(A, { ...SETTING, term: 3 });
    const records = member.stable.length;
    member.standForElection();
    expect(member.status).toMatchObject({ role: 'pre-candidate', term: 3, vote: null });
    expect(member.take('pre-vote').map(({ to }) => to)).toEqual([B, C]);
    expect(member.stable).toHaveLength(records);
  });

  test('§9.6 a stale term is retried before a member without PreVote can raise it again (seed 5552)', () => {
    const member = new Member(A, { ...SETTING, term: 3, heartbeatTicks: 10 as Ticks }).standForElection();
    member.take('pre-vote');
    member.receive(B, { kind: 'pre-vote-reply', term: term(5), askedIn: term(3), voteGranted: false });
    expect(member.timer('election')).toBe(10);
    expect(member.fire('election').said(B, 'pre-vote').term).toBe(5);
  });

  test('§9.6 a member campaigns once it has a majority of pre-votes', () => {
    const member = new Member(A, { ...SETTING, nodes: ids(5) }).standForElection();
    const granted = { kind: 'pre-vote-reply', term: term(0), askedIn: term(0), voteGranted: true } as const;
    member.receive(B, granted).receive(B, granted);
    expect(member.status).toMatchObject({ role: 'pre-candidate', term: 0 });
    member.receive(C, granted);
    expect(member.status).toMatchObject({ role: 'candidate', term: 1, vote: A });
    expect(member.take('request-vote')).toHaveLength(4);
  });

  test('§9.6 a pre-vote needs an up-to-date log and no recent leader, and changes no state', () => {
    const member = new Member(A, { ...SETTING, log: logOf(1, 2), term: 2 });
    const ask = (from: NodeId, lastLogIndex: number, lastLogTerm: number) => {
      member.receive(from, {
        kind: 'pre-vote',
        term: term(2),
        lastLogIndex: at(lastLogIndex),
        lastLogTerm: term(lastLogTerm),
      });
      return member.said(from, 'pre-vote-reply').voteGranted;
    };
    expect(ask(B, 1, 1)).toBe(false);
    expect(ask(B, 2, 2)).toBe(true);
    expect(ask(C, 2, 2)).toBe(true);
    expect(member.status).toMatchObject({ term: 2, vote: null });
    member.receive(B, {
      kind: 'append-entries',
      term: term(2),
      prevLogIndex: at(2),
      prevLogTerm: term(2),
      entries: [],
      leaderCommit: at(0),
      round: 0,
    });
    member.take('append-entries-reply');
    expect(ask(C, 2, 2)).toBe(false);
    member.missLeader();
    expect(ask(C, 2, 2)).toBe(true);
  });

  test('§9.6 a partitioned member does not disrupt the cluster when it reconnects', () => {
    const group = new Group([A, B, C], () => SETTING);
    const leader = group.elect(A);
    group.cut.add(C);
    for (let tries = 0; tries < 5; tries++) {
      group.member(C).standForElection();
      group.deliver();
    }
    expect(group.member(C).term).toBe(1);
    leader.propose('x');
    group.deliver();
    group.cut.clear();
    group.member(C).standForElection();
    group.deliver();
    beats(group, leader);
    expect(leader.status).toMatchObject({ role: 'leader', term: 1 });
    expect(group.member(C).applied).toEqual(['x']);
  });

  test('§9.6 a member with a higher term brings the others to its term, and does not get stuck', () => {
    const group = new Group([A, B, C], (id) => ({ ...SETTING, checkQuorum: true, ...(id === C ? { term: 7 } : {}) }));
    const leader = group.member(A);
    for (let tries = 0; tries < 3 && leader.role !== 'leader'; tries++) {
      for (const member of group.members.values()) member.missLeader();
      leader.standForElection();
      group.deliver();
    }
    expect(leader.status).toMatchObject({ role: 'leader', term: 8 });
    leader.propose('x');
    group.deliver();
    beats(group, leader);
    for (const member of group.members.values()) expect(member.applied).toEqual(['x']);
  });
});

describe('§10.2.1 writing to the leader’s disk in parallel', () => {
  test('§10.2.1 entries are sent before the leader’s disk has them, and commit on the followers’ disks', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.syncs = false;
    const id = leader.propose('x');
    group.deliver();
    expect(leader.writes).toHaveLength(1);
    expect(leader.reply(id, 'committed').index).toBe(2);
  });

  test('§10.2.1 the leader counts itself only once its disk has the entries', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.syncs = false;
    group.cut.add(C);
    group.loses = ({ from, message }) => from === C && message.kind === 'append-entries-reply';
    group.member(B).syncs = false;
    leader.propose('x');
    group.deliver();
    expect(leader.status.commitIndex).toBe(1);
    group.member(B).sync();
    group.deliver();
    expect(leader.status.commitIndex).toBe(1);
    leader.sync();
    expect(leader.status.commitIndex).toBe(2);
  });

  test('§10.2.1 appends are pipelined within a window', () => {
    const group = new Group([A, B, C], () => ({ inflightMax: 3 }));
    const leader = group.elect(A);
    leader.take('append-entries');
    for (let n = 0; n < 10; n++) leader.propose(n);
    const sent = leader.take('append-entries').filter(({ to }) => to === B);
    expect(sent.map(({ message }) => message.entries.map(({ data }) => data))).toEqual([[0], [1], [2]]);
    group.member(B).receive(A, sent[0]!.message).receive(A, sent[1]!.message).receive(A, sent[2]!.message);
    for (const { message } of group.member(B).take('append-entries-reply')) leader.receive(B, message);
    const rest = leader.take('append-entries').filter(({ to }) => to === B && true);
    expect(rest.flatMap(({ message }) => message.entries.map(({ data }) => data))).toEqual([3, 4, 5, 6, 7, 8, 9]);
  });
});
