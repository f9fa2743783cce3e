import type { NodeId, Ticks } from '@troupe/protocol';
import { describe, expect, test } from 'vitest';
import { A, B, C, D, E, Group, Member } from '../by-hand.fixture.ts';

function thrifty(nodes: readonly NodeId[] = [A, B, C], thriftyTicks = 10) {
  const group = new Group(nodes, () => ({ thriftyTicks: thriftyTicks as Ticks, retainedEntries: 0 }));
  const leader = group.elect(A);
  /** Delivers what the leader has said. @returns who was sent which commands */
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
  test('commits by a quorum alone, and sends the spare all of it in one message before its time runs out', () => {
    const { leader, propose } = thrifty();
    expect(propose(1, 'a')).toEqual([to(B, 'a')]);
    expect(propose(4, 'b')).toEqual([to(B, 'b')]);
    expect(propose(6, 'c')).toEqual([to(B, 'c')]);
    expect(leader.applied).toEqual(['a', 'b', 'c']);
    expect(propose(8, 'd')).toEqual([to(B, 'd'), to(C, 'a', 'b', 'c', 'd')]);
  });

  test('sends to the spare the sooner, the longer the pauses are', () => {
    const { propose } = thrifty();
    propose(1, 'a');
    expect(propose(5, 'b')).toEqual([to(B, 'b'), to(C, 'a', 'b')]);
  });

  test('spares two of five, and sends to them by a timer where nothing more is proposed', () => {
    const { leader, propose, sent } = thrifty([A, B, C, D, E]);
    expect(propose(1, 'a')).toEqual([to(B, 'a'), to(C, 'a')]);
    expect(leader.timer('spares')).toBe(10);
    leader.fire('spares');
    expect(sent()).toEqual([to(D, 'a'), to(E, 'a')]);
  });

  test('sends to all after a pause, what is large, and where it is turned off', () => {
    const all = [to(B, 'a'), to(C, 'a')];
    expect(thrifty().propose(5, 'a')).toEqual(all);
    expect(thrifty().propose(1, 'a', 4_097)).toEqual(all);
    expect(thrifty([A, B, C], 0).propose(0, 'a')).toEqual(all);
  });

  test('waits for a member that stalls once, and then has the spare in its place', () => {
    const { group, leader, propose, sent } = thrifty();
    group.cut.add(B);
    propose(1, 'a');
    expect(leader.applied).toEqual([]);
    leader.fire('spares');
    sent();
    expect(propose(2, 'b')).toEqual([to(C, 'b')]);
    expect(leader.applied).toEqual(['a', 'b']);
  });

  test('needs both others while its own disk is behind', () => {
    const { leader, propose } = thrifty();
    leader.syncs = false;
    propose(20, 'a');
    expect(propose(21, 'b')).toEqual([to(B, 'b'), to(C, 'b')]);
  });

  test('does not let a read at a spare wait for the timer', () => {
    const { group, propose } = thrifty();
    propose(1, 'a');
    const spare = group.member(C);
    const id = spare.read();
    group.deliver();
    expect(spare.replies.get(id)?.kind).toBe('read');
    expect(spare.applied).toEqual(['a']);
  });

  test('hands its office to a spare without waiting for the timer', () => {
    const { group, leader, propose } = thrifty();
    propose(1, 'a');
    leader.request({ kind: 'transfer-leadership', to: C });
    group.deliver();
    expect(group.leader()?.id).toBe(C);
  });

  test('tells a spare of its removal, also where it is removed with it', () => {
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

  test('sends a spare its entries before a log snapshot takes their place', () => {
    const { leader, propose, sent } = thrifty();
    propose(1, 'a');
    leader.request({ kind: 'take-snapshot' });
    expect(sent()).toEqual([to(C, 'a')]);
  });

  test('is followed by one that has all that was committed, and not by the spare', () => {
    const { group, propose } = thrifty();
    propose(1, 'a');
    group.cut.add(A);
    expect(() => group.elect(C)).toThrow('to win');
    expect(group.elect(B).applied).toEqual(['a']);
  });

  test('may not let spares wait for longer than a heartbeat', () => {
    expect(() => new Member(A, { thriftyTicks: 31 as Ticks })).toThrow('at most options.heartbeatTicks');
  });
});
