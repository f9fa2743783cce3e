import type { Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { A, at, B, C, command, D, E, Group, Member, type Sent, term, votersOnly } from '../by-hand.fixture.ts';
import type { Entry, NodeChange } from '../log/entry.ts';

const change = (leader: Member, asked: NodeChange) =>
  leader.request({ kind: 'change-membership', change: { kind: 'simple', change: asked } });

const progressOf = (leader: Member, node: Member) => leader.status.progress.find((peer) => peer.node === node.id);

describe('a member that was removed, and is added again', () => {
  it('with an empty disk is treated as having no entries, even if the leader still tracked it', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    for (let n = 0; n < 3; n++) leader.propose(n);
    group.deliver();
    group.cut.add(C);
    change(leader, { kind: 'remove', node: C });
    group.deliver();
    expect(leader.status.configuration.voters).toEqual([A, B]);
    group.members.delete(C);
    group.cut.clear();
    const again = group.join(C, { nodes: [A, B] });
    change(leader, { kind: 'add-learner', node: C });
    expect(progressOf(leader, again)?.matchIndex).toBe(at(0));
    for (let beat = 0; beat < 4; beat++) group.beat(leader);
    expect(again.applied).toEqual([0, 1, 2]);
    expect(progressOf(leader, again)?.matchIndex).toBe(leader.status.lastLogIndex);
  });

  it.each([
    ['with an empty disk', true],
    ['with the disk that it had', false],
  ])('%s is not notified of its earlier removal, now or after a restart', (_, isNew) => {
    const group = new Group([A, B], () => ({ appendEntriesMax: 1 }));
    const leader = group.elect(A);
    const add = () => {
      change(leader, { kind: 'add-voter', node: C });
      for (let beat = 0; beat < 4; beat++) group.beat(leader);
    };
    const join = () => {
      const { commitIndex: index, commitTerm: term } = leader.status;
      return group.join(C, { nodes: [], joinedAfter: { index, term } });
    };
    const first = join();
    add();
    change(leader, { kind: 'remove', node: C });
    group.deliver();
    expect(first.indications.splice(0)).toContainEqual({ kind: 'removed' });
    const again = isNew ? join() : first;
    add();
    const back = group.restart(C);
    group.beat(leader);
    for (const { status, indications } of [again, back]) {
      expect(status.commitIndex).toBe(leader.status.commitIndex);
      expect(indications).not.toContainEqual({ kind: 'removed' });
    }
  });

  it('is not notified of its earlier removal by a log snapshot from in between', () => {
    const group = new Group([A, B], () => ({ appendEntriesMax: 1, retainedEntries: 0 }));
    const leader = group.elect(A);
    change(leader, { kind: 'add-voter', node: C });
    group.join(C, { nodes: [] });
    for (let beat = 0; beat < 4; beat++) group.beat(leader);
    change(leader, { kind: 'remove', node: C });
    group.deliver();
    const removedAt = leader.status.commitIndex;
    leader.propose('between');
    group.deliver();
    group.beat(leader);
    group.member(B).request({ kind: 'take-snapshot' });
    const { commitIndex: index, commitTerm } = leader.status;
    const again = group.join(C, { nodes: [], joinedAfter: { index, term: commitTerm } });
    // C receives from A only the entries from the time of its earlier membership.
    group.loses = ({ to, message }) =>
      to === C &&
      message.kind === 'append-entries' &&
      message.entries.length > 0 &&
      message.prevLogIndex + 1 === removedAt;
    change(leader, { kind: 'add-voter', node: C });
    for (let beat = 0; beat < 4; beat++) group.beat(leader);
    expect(again.status.configuration.voters).toEqual([A, B, C]);
    expect(again.status.commitIndex).toBeLessThan(index);
    group.loses = () => false;
    const next = group.elect(B);
    for (let beat = 0; beat < 4; beat++) group.beat(next);
    expect(again.indications).toContainEqual({ kind: 'log-snapshot-installed', lastIncludedIndex: index });
    expect(again.status.commitIndex).toBe(next.status.commitIndex);
    expect(again.indications).not.toContainEqual({ kind: 'removed' });
  });

  it('with an empty disk votes for no candidate that lacks its former entries', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    group.cut.add(C);
    const written = leader.propose('acknowledged');
    group.deliver();
    leader.reply(written, 'committed');
    const { commitIndex, commitTerm } = leader.status;
    // B has lost its disk, and C runs without A.
    const joinedAfter = { index: commitIndex, term: commitTerm };
    const again = new Member(B, { nodes: [], joinedAfter });
    group.members.set(B, again);
    group.cut.clear();
    group.cut.add(A);
    const behind = group.member(C).standForElection();
    group.deliver();
    expect(behind.role).toBe('candidate');
    group.restart(B);
    behind.standForElection();
    group.deliver();
    expect(behind.role).toBe('candidate');
    group.cut.clear();
    group.cut.add(C);
    // The leader learns of C's term.
    group.beat(leader);
    group.elect(A);
  });

  it('with an empty disk does not lead before it has its former entries', () => {
    const group = new Group([A, B, C], () => ({ appendEntriesMax: 1 }));
    // Adding a learner puts a configuration entry in the log before the entries that matter.
    group.join(D, { nodes: [] });
    change(group.elect(A), { kind: 'add-learner', node: D });
    group.deliver();
    group.beat(group.member(A));
    for (const node of [C, D]) group.cut.add(node);
    const written = group.member(A).propose('acknowledged');
    group.deliver();
    group.member(A).reply(written, 'committed');
    const { commitIndex, commitTerm } = group.member(A).status;
    const again = new Member(B, { nodes: [], joinedAfter: { index: commitIndex, term: commitTerm } });
    group.members.set(B, again);
    group.restart(A);
    group.loses = ({ to, message }) =>
      to === B &&
      message.kind === 'append-entries' &&
      message.entries.length > 0 &&
      message.prevLogIndex + 1 === commitIndex;
    for (let beat = 0, leader = group.elect(A); beat < 4; beat++) group.beat(leader);
    expect(again.status.configuration.voters).toEqual([A, B, C]);
    expect(again.status.lastLogIndex).toBe(group.member(C).status.lastLogIndex);

    group.cut.clear();
    group.cut.add(A);
    group.member(C).missLeader();
    again.standForElection();
    group.deliver();
    expect(again.role).toBe('follower');
    group.cut.clear();
    group.loses = () => false;
    for (let beat = 0; beat < 4; beat++) group.beat(group.member(A));
    expect(again.applied).toEqual(['acknowledged']);
    group.elect(B);
  });

  it('with an empty disk acknowledges nothing to a leader that it helped to depose', () => {
    const group = new Group([A, B, C]);
    group.loses = ({ to, message }) => to === B && message.kind === 'append-entries';
    const deposed = group.elect(A);
    group.loses = () => false;
    group.cut.add(A);
    const leader = group.elect(C);
    const written = leader.propose('acknowledged');
    group.deliver();
    leader.reply(written, 'committed');
    const { commitIndex, commitTerm } = leader.status;
    group.members.set(B, new Member(B, { nodes: [], joinedAfter: { index: commitIndex, term: commitTerm } }));
    group.cut.clear();
    group.cut.add(C);
    const other = deposed.propose('other');
    group.beat(deposed);
    expect(deposed.role).toBe('follower');
    deposed.reply(other, 'outcome-unknown');
  });

  it.each([
    ['a term that one of the others is beyond', 2, ['other']],
    ['a term later than those of all others', 4, ['acknowledged']],
  ])('with an empty disk, and %s, has its old vote counted only if that is safe', (_, joinedIn, kept) => {
    const group = new Group([A, B, C, D, E]);
    group.beat(group.elect(A));
    const late: Sent[] = [];
    group.loses = (sent) => {
      if (sent.from === E && sent.to === D) late.push(sent);
      return sent.from === E && sent.to !== B;
    };
    const behind = group.member(E);
    for (let n = 0; n < 2; n++) {
      behind.standForElection();
      group.deliver();
    }
    expect([behind.term, ...[A, C, D].map((node) => group.member(node).term)]).toEqual([3, 1, 1, 1]);

    group.members.set(B, new Member(B, { nodes: [], joinedAfter: { index: at(0), term: term(joinedIn) } }));
    group.loses = ({ to, message }) => to === D && message.kind === 'append-entries';
    group.cut.add(E);
    const leader = group.member(C);
    while (leader.role !== 'leader') {
      leader.standForElection();
      group.deliver();
    }
    const written = leader.propose('acknowledged');
    for (let beat = 0; beat < 4; beat++) group.beat(leader);
    leader.reply(written, 'committed');

    group.loses = () => false;
    group.cut.clear();
    for (const node of [A, B, C]) group.cut.add(node);
    group.member(D).receive(E, (late.at(-1) as Sent).message);
    group.deliver();
    if (behind.role === 'leader') behind.propose('other');
    group.cut.clear();
    group.cut.add(C);
    group.restart(A);
    const next = behind.role === 'leader' ? behind : group.elect(A);
    for (let beat = 0; beat < 4; beat++) group.beat(next);
    expect(group.member(D).applied).toEqual(kept);
  });

  it('after being a witness applies nothing that follows the commands it skipped', () => {
    const member = new Member(C, { nodes: [A, B] });
    const configuration = (...witnesses: (typeof C)[]): Entry => ({
      kind: 'configuration',
      term: term(1),
      time: 0 as Ticks,
      bytes: 64,
      data: { ...votersOnly(A, B, C), witnesses },
    });
    const hear = (after: number, entries: readonly Entry[]) => {
      const [prevLogIndex, leaderCommit] = [at(after), at(after + entries.length)];
      const place = { prevLogIndex, prevLogTerm: term(after === 0 ? 0 : 1), leaderCommit };
      member.receive(A, { kind: 'append-entries', term: term(1), ...place, entries, round: 0 });
    };
    hear(0, [command(1, 'a')]);
    // The member is a witness, without a machine, when it learns that 'b' is committed.
    hear(1, [command(1, 'b'), configuration(C)]);
    hear(3, [configuration(), command(1, 'c')]);
    expect(member.applied).toEqual(['a']);
    expect(member.reply(member.read('stale'), 'refused').reason).toBe('not-for-this-role');
    // Its log has every command, so the machine is complete after a restart.
    const again = member.restarted();
    again.receive(A, {
      kind: 'append-entries',
      term: term(1),
      prevLogIndex: at(5),
      prevLogTerm: term(1),
      leaderCommit: at(5),
      entries: [],
      round: 0,
    });
    expect(again.applied).toEqual(['a', 'b', 'c']);
  });
});

describe('a member that joins', () => {
  it('takes no log snapshot before it knows the configuration, because a lagging member could not install it', () => {
    const member = new Member(C, { nodes: [], snapshotEntries: 2, retainedEntries: 0 });
    const hear = (after: number, entries: readonly Entry[]) => {
      const place = { prevLogIndex: at(after), prevLogTerm: term(after === 0 ? 0 : 1) };
      const leaderCommit = at(after + entries.length);
      member.receive(A, { kind: 'append-entries', term: term(1), ...place, leaderCommit, entries, round: 0 });
    };
    const ask = () => member.request({ kind: 'take-snapshot' });
    hear(0, [command(1, 'a'), command(1, 'b'), command(1, 'c')]);
    expect(member.applied).toEqual(['a', 'b', 'c']);
    expect(member.indications).not.toContainEqual(expect.objectContaining({ kind: 'log-snapshot-taken' }));
    expect(member.reply(ask(), 'refused').reason).toBe('not-for-this-role');
    const joined: Entry = {
      kind: 'configuration',
      term: term(1),
      time: 0 as Ticks,
      bytes: 64,
      data: votersOnly(A, B, C),
    };
    hear(3, [joined]);
    expect(member.indications).toContainEqual({ kind: 'log-snapshot-taken', lastIncludedIndex: at(4) });
    expect(member.reply(ask(), 'snapshot-taken').lastIncludedIndex).toBe(at(4));
  });
});
