/** A "spare" in these tests is a follower outside the quorum to which a thrifty leader sends entries first. */
import type { NodeId, Ticks } from '@troupe/protocol';
import { describe, expect, test } from 'vitest';
import { A, B, C, D, E, Group, Member } from '../by-hand.fixture.ts';

function thrifty(nodes: readonly NodeId[] = [A, B, C], thriftyTicks = 10) {
  const group = new Group(nodes, () => ({ thriftyTicks: thriftyTicks as Ticks, retainedEntries: 0 }));
  const leader = group.elect(A);
  /** Delivers the leader's pending messages. Returns the recipient and the commands of each append. */
  const sent = () => {
    const appends = leader.outbox.flatMap(({ to, message }) =>
      message.kind === 'append-entries' ? [[to, message.entries.map(({ data }) => data)]] : [],
    );
    group.deliver();
    return appends;
  };
  const propose = (now: number, command: string, bytes = 8) => {
    leader.now = now;
    leader.request({ kind: 'propose', commands: [{ data: command, bytes }] });
    return sent();
  };
  return { group, leader, sent, propose };
}

const to = (node: NodeId, ...commands: readonly string[]) => [node, commands];

describe('a thrifty leader', () => {
  test('commits with a bare quorum, and sends the spare one batch before thriftyTicks have passed', () => {
    const { leader, propose } = thrifty();
    expect(propose(1, 'a')).toEqual([to(B, 'a')]);
    expect(propose(4, 'b')).toEqual([to(B, 'b')]);
    expect(propose(6, 'c')).toEqual([to(B, 'c')]);
    expect(leader.applied).toEqual(['a', 'b', 'c']);
    expect(propose(8, 'd')).toEqual([to(B, 'd'), to(C, 'a', 'b', 'c', 'd')]);
  });

  test('sends to the spare sooner if proposals are further apart', () => {
    const { propose } = thrifty();
    propose(1, 'a');
    expect(propose(5, 'b')).toEqual([to(B, 'b'), to(C, 'a', 'b')]);
  });

  test('has two spares among five members, and sends to them on a timer if proposals stop', () => {
    const { leader, propose, sent } = thrifty([A, B, C, D, E]);
    expect(propose(1, 'a')).toEqual([to(B, 'a'), to(C, 'a')]);
    expect(leader.timer('spares')).toBe(10);
    leader.fire('spares');
    expect(sent()).toEqual([to(D, 'a'), to(E, 'a')]);
  });

  test('sends to all followers after a pause, for a large entry, and if thriftyTicks is 0', () => {
    const all = [to(B, 'a'), to(C, 'a')];
    expect(thrifty().propose(5, 'a')).toEqual(all);
    expect(thrifty().propose(1, 'a', 4_097)).toEqual(all);
    expect(thrifty([A, B, C], 0).propose(0, 'a')).toEqual(all);
  });

  test('waits only once for a stalled follower, and then uses the spare instead', () => {
    const { group, leader, propose, sent } = thrifty();
    group.cut.add(B);
    propose(1, 'a');
    expect(leader.applied).toEqual([]);
    leader.fire('spares');
    sent();
    expect(propose(2, 'b')).toEqual([to(C, 'b')]);
    expect(leader.applied).toEqual(['a', 'b']);
  });

  test('sends to both followers while its own disk lags', () => {
    const { leader, propose } = thrifty();
    leader.syncs = false;
    propose(20, 'a');
    expect(propose(21, 'b')).toEqual([to(B, 'b'), to(C, 'b')]);
  });

  test('serves a read at a spare without waiting for the timer', () => {
    const { group, propose } = thrifty();
    propose(1, 'a');
    const spare = group.member(C);
    const id = spare.read();
    group.deliver();
    expect(spare.replies.get(id)?.kind).toBe('read');
    expect(spare.applied).toEqual(['a']);
  });

  test('transfers leadership to a spare without waiting for the timer', () => {
    const { group, leader, propose } = thrifty();
    propose(1, 'a');
    leader.request({ kind: 'transfer-leadership', to: C });
    group.deliver();
    expect(group.leader()?.id).toBe(C);
  });

  test('notifies a spare of its removal, even if the same change removes the leader', () => {
    const { group, leader, propose } = thrifty([A, B, C, D, E]);
    propose(1, 'a');
    const changes = [A, E].map((node) => ({ kind: 'remove', node }) as const);
    leader.request({ kind: 'change-membership', change: { kind: 'joint', changes, autoLeave: true } });
    propose(2, 'b');
    expect(group.member(E).indications.map(({ kind }) => kind)).toContain('removed');
  });

  test('commits a configuration that needs a spare without waiting for the timer', () => {
    const { group, leader, propose } = thrifty();
    propose(1, 'a');
    const change = { kind: 'simple', change: { kind: 'remove', node: B } } as const;
    const id = leader.request({ kind: 'change-membership', change });
    group.deliver();
    expect(leader.replies.get(id)?.kind).toBe('membership-changed');
  });

  test('sends a spare its entries before a log snapshot replaces them', () => {
    const { leader, propose, sent } = thrifty();
    propose(1, 'a');
    leader.request({ kind: 'take-snapshot' });
    expect(sent()).toEqual([to(C, 'a')]);
  });

  test('is succeeded by a member that has all committed entries, not by the spare', () => {
    const { group, propose } = thrifty();
    propose(1, 'a');
    group.cut.add(A);
    expect(() => group.elect(C)).toThrow('to win');
    expect(group.elect(B).applied).toEqual(['a']);
  });

  test('rejects a thriftyTicks that is longer than the heartbeat interval', () => {
    expect(() => new Member(A, { thriftyTicks: 31 as Ticks })).toThrow('at most options.heartbeatTicks');
  });
});
