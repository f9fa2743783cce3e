import { describe, expect, it } from 'vitest';
import { A, B, C, Group } from '../by-hand.fixture.ts';
import type { NodeChange } from '../log/entry.ts';
import type { RaftMessage } from '../messages/messages.ts';

describe('reads that share a round', () => {
  it('each get their own answers, and a sparse list of queries is rejected', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.read();
    const holed = leader.request({ kind: 'read', queries: new Array(1), consistency: 'read-index' });
    const behind = leader.request({ kind: 'read', queries: [undefined], consistency: 'read-index' });
    group.deliver();
    expect(leader.reply(behind, 'read').answers).toEqual([[]]);
    expect(leader.reply(holed, 'refused').reason).toBe('malformed-request');
  });
});

describe('a read at a follower', () => {
  it('is answered even if a heartbeat round takes longer than the retry interval', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.propose('x');
    group.deliver();
    const reader = group.member(B);
    const read = reader.read();
    for (let round = 0; round < 5; round++) {
      // The follower repeats its read-index request each time before the heartbeat round has been answered.
      leader.receive(B, reader.said(A, 'read-index'));
      const beats = leader.take('append-entries');
      reader.fire('read');
      leader.receive(B, reader.said(A, 'read-index'));
      for (const { to, message } of beats) {
        const member = group.member(to);
        member.receive(A, message);
        for (const answer of member.take('append-entries-reply')) leader.receive(to, answer.message);
      }
      const answer = leader.outbox.findLast(({ message }) => message.kind === 'read-index-reply')?.message;
      if (answer !== undefined) reader.receive(A, answer);
      if (reader.replies.has(read)) break;
      reader.fire('read');
    }
    expect(reader.reply(read, 'read').answers).toEqual([['x']]);
  });

  it('is not answered by a reply meant for an earlier member of the same name', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.propose('old');
    group.deliver();
    group.member(C).read();
    leader.receive(C, group.member(C).said(A, 'read-index'));
    const late: RaftMessage[] = [];
    group.loses = ({ to, message }) => {
      if (to === C && message.kind === 'read-index-reply') late.push(message);
      return late.includes(message);
    };
    group.deliver();
    group.loses = () => false;
    const change = (asked: NodeChange) =>
      leader.request({ kind: 'change-membership', change: { kind: 'simple', change: asked } });
    change({ kind: 'remove', node: C });
    group.deliver();
    const { commitIndex: index, commitTerm: term } = leader.status;
    const again = group.join(C, { nodes: [], joinedAfter: { index, term } });
    again.choices.push(7);
    change({ kind: 'add-learner', node: C });
    for (let beat = 0; beat < 4; beat++) group.beat(leader);
    group.cut.add(C);
    leader.propose('new');
    group.deliver();
    const read = again.read();
    again.receive(A, late[0] as RaftMessage);
    expect(again.replies.has(read)).toBe(false);
    group.cut.clear();
    for (let beat = 0; beat < 2; beat++) group.beat(leader);
    expect(again.reply(read, 'read').answers).toEqual([['old', 'new']]);
  });
});
