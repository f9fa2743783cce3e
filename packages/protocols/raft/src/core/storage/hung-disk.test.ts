import { describe, expect, it } from 'vitest';
import { A, B, C, Group } from '../by-hand.fixture.ts';
import { RAFT_DEFAULTS } from '../options.ts';
import { STALLED_TIMEOUTS } from '../replication/leader.ts';

const PATIENCE = STALLED_TIMEOUTS * RAFT_DEFAULTS.electionTimeoutTicks;

describe('a leader whose own disk hangs', () => {
  it('commits on the followers’ disks, but limits what waits for its own', () => {
    const group = new Group([A, B, C], () => ({ uncommittedBytesMax: 1_000 }));
    const leader = group.elect(A);
    leader.syncs = false;
    let taken = 0;
    for (let round = 0; round < 100; round++) {
      const id = leader.propose('x');
      group.deliver();
      if (leader.replies.get(id)?.kind === 'committed') taken++;
      else expect(leader.reply(id, 'refused').reason).toBe('too-many-outstanding');
    }
    // Each entry counts as 72 bytes.
    expect(taken).toBe(14);
    leader.sync();
    const next = leader.propose('x');
    group.deliver();
    leader.reply(next, 'committed');
  });

  it('transfers leadership to a member with a working disk, but not after a brief delay', () => {
    const group = new Group([A, B, C]);
    const leader = group.elect(A);
    leader.syncs = false;
    leader.propose('x');
    group.deliver();
    leader.now += PATIENCE - 1;
    group.beat(leader);
    expect(leader.role).toBe('leader');
    leader.now += 1;
    group.beat(leader);
    expect(group.leader()?.id).toBe(B);
    expect(leader.role).toBe('follower');
    const next = group.member(B);
    next.propose('y');
    group.deliver();
    expect(next.applied).toEqual(['x', 'y']);
  });

  it('transfers leadership even if that needs the vote of a witness, which lacks the newest entries', () => {
    const group = new Group([A, B]);
    const leader = group.elect(A);
    group.join(C, { nodes: [A, B] });
    leader.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-witness', node: C } } });
    group.deliver();
    leader.syncs = false;
    leader.propose('x');
    group.deliver();
    leader.now += PATIENCE;
    group.beat(leader);
    const next = group.member(B);
    expect([group.leader(), next.applied]).toEqual([next, ['x']]);
  });

  it('keeps leading and answers reads if no member could be elected without it', () => {
    for (const hung of [[A], [A, B]]) {
      const group = new Group(hung.length === 1 ? [A, B] : [A, B, C]);
      const leader = group.elect(A);
      for (const id of hung) group.member(id).syncs = false;
      const id = leader.propose('x');
      group.deliver();
      for (let round = 0; round < 3; round++) {
        leader.now += PATIENCE;
        group.beat(leader);
        const read = leader.read();
        group.deliver();
        expect(leader.reply(read, 'read').answers).toEqual([[]]);
      }
      for (const each of hung) group.member(each).sync();
      group.deliver();
      leader.reply(id, 'committed');
    }
  });

  it('waits as long again after a failed transfer', () => {
    const group = new Group([A, B, C]);
    group.loses = ({ message }) => message.kind === 'timeout-now';
    const leader = group.elect(A);
    leader.syncs = false;
    const proposed = () => {
      const id = leader.propose('x');
      group.deliver();
      return leader.replies.get(id)?.kind;
    };
    proposed();
    for (let attempt = 0; attempt < 3; attempt++) {
      leader.now += PATIENCE;
      group.beat(leader);
      expect(proposed()).toBe('refused');
      leader.fire('transfer');
      group.beat(leader);
      expect(proposed()).toBe('committed');
    }
  });

  it('keeps leading if no member could take over', () => {
    const alone = new Group([A]).elect(A);
    alone.syncs = false;
    alone.propose('x');
    alone.now += PATIENCE;
    alone.fire('heartbeat');
    expect(alone.role).toBe('leader');
    expect(alone.sync().applied).toEqual(['x']);
  });
});
