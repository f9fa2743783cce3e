import { describe, expect, it } from 'vitest';
import { A, B, C, D, E, Group } from '../by-hand.fixture.ts';
import type { NodeChange } from '../log/entry.ts';
import type { Rules } from '../rules.ts';

/**
 * 1. A adds E in term 1, and is partitioned when only E has the change.
 * 2. B wins term 2 with the votes of B, C and D, and removes D before it has committed anything.
 * 3. A wins term 3 with the votes of A, D and E.
 *
 * If step 2 is allowed, B commits entries with only B and C.
 *
 * @paper Ongaro: bug in single-server membership changes (raft-dev, 2015)
 */
function twoChangesAtOnce(wrong: Partial<Rules>) {
  const group = new Group([A, B, C, D], () => ({ wrong }));
  const change = (leader: ReturnType<Group['member']>, asked: NodeChange) =>
    leader.request({ kind: 'change-membership', change: { kind: 'simple', change: asked } });
  const a = group.elect(A);
  group.beat(a);
  group.join(E, { nodes: [A, B, C, D], wrong });
  for (const node of [B, C, D]) group.cut.add(node);
  change(a, { kind: 'add-voter', node: E });
  group.deliver();

  group.cut.clear();
  for (const node of [A, E]) group.cut.add(node);
  group.loses = ({ to, message }) => to === D && message.kind === 'append-entries';
  const b = group.elect(B);
  const removal = change(b, { kind: 'remove', node: D });
  const written = b.propose('acknowledged');
  group.beat(b);

  group.cut.clear();
  for (const node of [B, C]) group.cut.add(node);
  group.loses = () => false;
  // A learns of term 2 from D.
  group.beat(a);
  group.elect(A);
  const other = a.propose('other');
  group.beat(a);
  return { a, b, removal, written, other };
}

describe('two concurrent membership changes (raft-3)', () => {
  it('lose acknowledged entries if a leader need not commit an entry of its own first', () => {
    const { a, b, written, other } = twoChangesAtOnce({ mayChangeMembership: () => true });
    expect([b.reply(written, 'committed').results, a.reply(other, 'committed').results]).toEqual([[1], [1]]);
    expect([a.applied, b.applied]).toEqual([['other'], ['acknowledged']]);
  });

  it('are prevented by the real rules', () => {
    const { a, b, removal, written, other } = twoChangesAtOnce({});
    expect(b.reply(removal, 'refused').reason).toBe('change-in-progress');
    expect(b.replies.has(written)).toBe(false);
    expect([a.reply(other, 'committed').results, a.applied, b.applied]).toEqual([[1], ['other'], []]);
  });
});

describe('a witness that is being removed', () => {
  it('gets its removal only after the leader has it on disk, or it could block every election', () => {
    const group = new Group([A]);
    const a = group.elect(A);
    const witness = group.join(B, { nodes: [A] });
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-witness', node: B } } });
    group.deliver();
    group.beat(a);
    expect(a.status.configuration).toMatchObject({ voters: [A, B], witnesses: [B] });
    expect(witness.status.lastLogIndex).toBe(a.status.lastLogIndex);

    a.syncs = false;
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'remove', node: B } } });
    group.deliver();
    expect(witness.status.lastLogIndex).toBe(a.status.lastLogIndex - 1);
    group.restart(A);
    expect(group.elect(A).status.configuration.voters).toEqual([A, B]);
  });

  it('gets its removal once that is durable, and then what is committed', () => {
    const group = new Group([A]);
    const a = group.elect(A);
    const witness = group.join(B, { nodes: [A] });
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-witness', node: B } } });
    group.deliver();
    group.beat(a);
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'remove', node: B } } });
    group.deliver();
    group.beat(a);
    expect(a.status.configuration.voters).toEqual([A]);
    expect(witness.indications).toContainEqual({ kind: 'removed' });
  });
});

/**
 * 1. A appends the promotion of the learner D, but no other member receives it.
 * 2. B becomes the leader, and fails before C has its newest entry.
 * 3. A now needs the vote of D.
 */
function leadsWithItsVote(group: Group): void {
  const a = group.member(A);
  group.loses = () => false;
  for (const node of [B, C, D]) group.cut.add(node);
  a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-voter', node: D } } });
  group.deliver();
  group.cut.clear();
  group.cut.add(A);
  group.loses = ({ to, message }) => to === C && message.kind === 'append-entries';
  group.beat(group.elect(B));

  group.loses = () => false;
  group.cut.clear();
  group.cut.add(B);
  group.beat(a);
  group.elect(A);
  group.beat(a);
  expect(group.member(D).status).toMatchObject({ role: 'follower', commitIndex: a.status.lastLogIndex });
}

describe('a learner', () => {
  it('gets only committed entries, or no member could be elected if it alone had the newest (seed 1086708)', () => {
    const group = new Group([A, B, C]);
    const a = group.elect(A);
    const learner = group.join(D, { nodes: [A, B, C] });
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-learner', node: D } } });
    group.deliver();
    group.beat(a);
    expect(learner.status).toMatchObject({ lastLogIndex: a.status.lastLogIndex, commitIndex: a.status.commitIndex });

    leadsWithItsVote(group);
  });

  it('gets only committed entries from a leader that does not know yet that its demotion is committed (seed 83459)', () => {
    const group = new Group([A, B, C, D]);
    const a = group.elect(A);
    group.beat(a);
    a.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'add-learner', node: D } } });
    group.deliver();
    group.loses = ({ from, to }) => from === A && to !== D;
    group.beat(a);
    const learner = group.member(D);
    expect([learner, group.member(B)].map(({ status }) => status.commitIndex)).toEqual([2, 1]);

    leadsWithItsVote(group);
  });
});

it('a member that is removed together with the leader is notified', () => {
  const group = new Group([A, B, C, D, E]);
  const a = group.elect(A);
  group.beat(a);
  const changes: NodeChange[] = [A, B].map((node) => ({ kind: 'remove', node }));
  a.request({ kind: 'change-membership', change: { kind: 'joint', changes, autoLeave: true } });
  group.deliver();
  expect(a.role).toBe('learner');
  for (const node of [A, B]) expect(group.member(node).indications).toContainEqual({ kind: 'removed' });
});

it('a member that learns of its removal from a log snapshot indicates it, and rejects requests for notifications', () => {
  const group = new Group([A, B, C, D], () => ({ retainedEntries: 0 }));
  const leader = group.elect(A);
  group.loses = ({ to, message }) => to === D && message.kind === 'append-entries' && message.entries.length > 0;
  leader.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'remove', node: D } } });
  group.deliver();
  leader.request({ kind: 'take-snapshot' });
  for (let beat = 0; beat < 3; beat++) group.beat(leader);
  const removed = group.member(D);
  expect(removed.indications).toContainEqual({ kind: 'removed' });
  const id = removed.request({ kind: 'read', queries: ['all'], consistency: 'stale', tellsNext: true });
  expect(removed.reply(id, 'refused').reason).toBe('not-for-this-role');
  removed.reply(removed.read('stale'), 'read');
});

it('a leader without checkQuorum still tracks unresponsive members, and forgets removed ones', () => {
  const group = new Group([A, B, C, D], () => ({ checkQuorum: false }));
  const leader = group.elect(A);
  group.beat(leader);
  for (const node of [C, D]) group.cut.add(node);
  leader.request({ kind: 'change-membership', change: { kind: 'simple', change: { kind: 'remove', node: D } } });
  group.cut.delete(C);
  group.beat(leader);
  group.cut.add(C);
  for (let timeout = 0; timeout < 3; timeout++) {
    leader.now += 150;
    group.beat(leader);
  }
  expect(leader.status.progress.map(({ node, isActive }) => [node, isActive])).toEqual([
    [B, true],
    [C, false],
  ]);
});
