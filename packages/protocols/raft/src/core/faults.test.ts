import { type Effect, EffectRecorder, type Event, nodeId, type Ticks } from '@troupe/protocol';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { describe, expect, it } from 'vitest';
import { type Entry, type LogIndex, type Term, weightOf } from './log/entry.ts';
import { configurationOf } from './membership/membership.ts';
import type { RaftMessage } from './messages/messages.ts';
import type { RaftOptions } from './options.ts';
import { raft } from './raft.ts';
import type { Raft, RaftToken } from './state.ts';

const [n1, n2, n3] = [nodeId('n1'), nodeId('n2'), nodeId('n3')];
const at = (index: number) => index as LogIndex;

type Unstamped<E> = E extends unknown ? Omit<E, 'now'> : never;

/** A single member. The test controls its clock, disk and peers. */
class Member {
  now = 0;
  readonly state: Raft['State'];
  readonly #out = new EffectRecorder<Raft>();

  constructor(options: Partial<RaftOptions> = {}) {
    const ticks = { electionTimeoutTicks: 100 as Ticks, heartbeatTicks: 10 as Ticks };
    this.state = raft.init(
      { self: n1, nodes: [n1, n2, n3], cluster: 'c', preVote: false, ...ticks, ...options },
      undefined,
    );
    this.take({ kind: 'start', restarted: false });
    this.persisted('identity');
  }

  take(event: Unstamped<Event<Raft>>): Effect<Raft>[] {
    raft.step(this.state, { ...event, now: this.now as Ticks } as Event<Raft>, this.#out);
    return this.#out.take();
  }

  hear(message: RaftMessage, from = n2): Effect<Raft>[] {
    return this.take({ kind: 'message', from, message });
  }

  persisted(token: RaftToken): Effect<Raft>[] {
    return this.take({ kind: 'persisted', token });
  }

  fails(token: RaftToken): Effect<Raft>[] {
    return this.take({ kind: 'persist-failed', token, reason: 'input/output error' });
  }

  /** Makes the member the leader of term 1, with its first entry committed. */
  lead(): void {
    this.take({ kind: 'timeout', timer: 'election' });
    this.persisted('hard-state');
    this.hear({ kind: 'request-vote-reply', term: 1 as Term, voteGranted: true });
    this.persisted('append');
    this.acknowledge(1);
    expect([this.state.volatile.role, this.state.volatile.commitIndex]).toEqual(['leader', 1]);
  }

  acknowledge(matchIndex: number, round = 0): Effect<Raft>[] {
    return this.hear({
      kind: 'append-entries-reply',
      term: 1 as Term,
      success: true,
      matchIndex: at(matchIndex),
      prevLogIndex: at(0),
      hintIndex: at(matchIndex),
      hintTerm: 0 as Term,
      round,
      shieldTicks: 100 as Ticks,
    });
  }

  propose(id: number): Effect<Raft>[] {
    const commands = [{ data: `w${id}`, bytes: 2 }];
    return this.take({ kind: 'request', id: id as never, request: { kind: 'propose', commands } });
  }
}

const sends = (effects: Effect<Raft>[]) =>
  effects.flatMap((effect) =>
    effect.kind === 'send' ? [{ ...effect.message, to: effect.to, after: effect.after }] : [],
  );
const replies = (effects: Effect<Raft>[]) =>
  effects.flatMap((effect) => (effect.kind === 'reply' ? [effect.reply] : []));
const records = (effects: Effect<Raft>[]) =>
  effects.flatMap((effect) => (effect.kind === 'persist' ? [effect.record] : []));

const entry = (term: number, data: unknown): Entry => ({
  kind: 'command',
  term: term as Term,
  time: 0 as Ticks,
  bytes: 1,
  data,
});
const appendEntries = (
  term: number,
  prev: [index: number, term: number],
  entries: Entry[],
  commit = 0,
): RaftMessage => ({
  kind: 'append-entries',
  term: term as Term,
  prevLogIndex: at(prev[0]),
  prevLogTerm: prev[1] as Term,
  entries,
  leaderCommit: at(commit),
  round: 0,
});
const vote = (term: number, isTransfer = false): RaftMessage => ({
  kind: 'request-vote',
  term: term as Term,
  lastLogIndex: at(9),
  lastLogTerm: term as Term,
  isTransfer,
});

describe('the disk', () => {
  it('has the term and vote before the vote is sent (raft-6)', () => {
    const member = new Member();
    const effects = member.hear(vote(4));
    expect(sends(effects)).toMatchObject([{ kind: 'request-vote-reply', voteGranted: true, after: 'hard-state' }]);
    expect(records(effects).pop()).toEqual({ kind: 'hard-state', term: 4, vote: n2 });
    expect(sends(member.hear(vote(4), n3))).toMatchObject([{ voteGranted: false, after: 'hard-state' }]);
  });

  it('has entries before they are acknowledged, or counted by the leader (raft-7)', () => {
    const follower = new Member();
    expect(sends(follower.hear(appendEntries(1, [0, 0], [entry(1, 'a')])))).toEqual([]);
    follower.persisted('hard-state');
    expect(sends(follower.persisted('append'))).toMatchObject([{ success: true, matchIndex: 1 }]);

    const leader = new Member();
    leader.lead();
    leader.propose(7);
    leader.acknowledge(2);
    // Only one follower has the entry on disk. The leader's own write is still pending.
    expect(leader.state.volatile.commitIndex).toBe(1);
    leader.persisted('append');
    expect(leader.state.volatile.commitIndex).toBe(2);
  });

  it('failing at the leader makes it step down, reject proposals and rewrite everything', () => {
    const leader = new Member();
    leader.lead();
    leader.propose(7);
    leader.propose(8);
    const failed = leader.fails('append');
    expect(replies(failed)).toEqual([
      { kind: 'outcome-unknown', leader: null },
      { kind: 'outcome-unknown', leader: null },
    ]);
    expect(leader.state.volatile.role).toBe('follower');
    expect(replies(leader.propose(9))).toMatchObject([
      {
        kind: 'refused',
        reason: 'disk-failed',
        detail: 'This member cannot write to its disk (input/output error).',
      },
    ]);
    // The member does not campaign either, so a rejected read reports why there may be no leader.
    const read = { kind: 'read', queries: [0], consistency: 'read-index' } as const;
    expect(replies(leader.take({ kind: 'request', id: 9 as never, request: read }))).toMatchObject([
      { kind: 'refused', reason: 'disk-failed' },
    ]);
    // The second write depends on the failed one, so its completion does not count.
    leader.persisted('append');
    expect(leader.state.volatile.disk.durableIndex).toBe(1);
    const again = leader.take({ kind: 'timeout', timer: 'retry' });
    expect(records(again)).toMatchObject([{ kind: 'append', index: 2, previousTerm: 1, entries: [{}, {}] }]);
    leader.persisted('append');
    expect([leader.state.volatile.disk.durableIndex, leader.state.volatile.disk.failure]).toEqual([3, null]);
  });

  it('failing at a follower makes it reject reads, which would wait for entries', () => {
    const member = new Member();
    member.hear(appendEntries(1, [0, 0], [entry(1, 'a')]));
    member.persisted('hard-state');
    member.fails('append');
    const request = { kind: 'read', queries: [0], consistency: 'read-index' } as const;
    expect(replies(member.take({ kind: 'request', id: 9 as never, request }))).toMatchObject([
      { kind: 'refused', reason: 'disk-failed' },
    ]);
  });

  it('failing at a follower makes it answer heartbeats with what is durable and ignore entries', () => {
    const member = new Member();
    member.hear(appendEntries(1, [0, 0], [entry(1, 'a')]));
    member.persisted('hard-state');
    member.fails('append');
    expect(sends(member.hear(appendEntries(1, [1, 1], [entry(1, 'b')])))).toEqual([]);
    const answer = sends(member.hear(appendEntries(1, [1, 1], [])));
    expect(answer).toMatchObject([{ success: true, matchIndex: 0, hintIndex: 1 }]);
    expect(member.state.durable.log.entries).toHaveLength(1);
    member.take({ kind: 'timeout', timer: 'retry' });
    expect(sends(member.persisted('append'))).toMatchObject([{ matchIndex: 1 }]);
  });
});

describe('an append', () => {
  it('that arrives late truncates no matching entries (raft-2)', () => {
    const member = new Member();
    member.hear(appendEntries(1, [0, 0], [entry(1, 'a'), entry(1, 'b'), entry(1, 'c')]));
    member.hear(appendEntries(1, [0, 0], [entry(1, 'a')]));
    expect(member.state.durable.log.entries).toHaveLength(3);
    member.hear(appendEntries(2, [1, 1], [entry(2, 'B')]));
    expect(member.state.durable.log.entries.map(({ data }) => data)).toEqual(['a', 'B']);
  });
});

describe('a log snapshot', () => {
  it('is restored asynchronously, and the status reports that', () => {
    const member = new Member();
    const isRestoring = () =>
      replies(member.take({ kind: 'request', id: 1 as never, request: { kind: 'status' } })).map(
        (reply) => reply.kind === 'status' && reply.status.isRestoring,
      );
    const effects = member.hear({
      kind: 'install-snapshot',
      term: 1 as Term,
      lastIncludedIndex: at(5),
      lastIncludedTerm: 1 as Term,
      time: 0 as Ticks,
      phase: 0,
      configuration: configurationOf([n1, n2, n3]),
      size: 2,
      offset: 0,
      data: Uint8Array.of(1, 2),
    });
    expect(effects).toContainEqual({
      kind: 'apply',
      command: { kind: 'restore', data: Uint8Array.of(1, 2) },
      token: 'restore',
    });
    expect(isRestoring()).toEqual([true]);
    member.take({ kind: 'applied', token: 'restore', result: { kind: 'restored' } });
    expect(isRestoring()).toEqual([false]);
  });
});

describe('a leader', () => {
  it('is not deposed while it is heard, except by an election that it requested', () => {
    const member = new Member();
    member.hear(appendEntries(1, [0, 0], []));
    member.persisted('hard-state');
    expect(sends(member.hear(vote(5), n3))).toEqual([]);
    expect(member.state.durable.term).toBe(1);
    expect(sends(member.hear(vote(5, true), n3))).toMatchObject([{ voteGranted: true }]);
    const other = new Member();
    other.hear(appendEntries(1, [0, 0], []));
    other.take({ kind: 'timeout', timer: 'election' });
    expect(sends(other.hear(vote(5), n3))).toMatchObject([{ voteGranted: true }]);
  });

  it('is not deposed by a candidate of its own or a later term while stickiness lasts', () => {
    // n1 follows n2 in term 1 without having voted for it. n3 also campaigned in term 1.
    const member = new Member();
    member.hear(appendEntries(1, [0, 0], []));
    member.persisted('hard-state');
    expect(sends(member.hear(vote(1), n3))).toMatchObject([{ voteGranted: false }]);
    expect(sends(member.hear(vote(2), n3))).toEqual([]);
    expect([member.state.volatile.isLeaderRecent, member.state.durable.vote]).toEqual([true, null]);
  });

  it('keeps the stickiness of a member that learns of a later term from another message', () => {
    // 1. n1 requests a pre-vote from n3.
    // 2. n3 campaigns in term 2.
    // 3. n1 receives an append from n2, which still leads term 1 and may now rely on n1's stickiness.
    // 4. n3 answers the pre-vote request with its new term.
    const member = new Member({ preVote: true });
    member.hear(appendEntries(1, [0, 0], []));
    member.persisted('hard-state');
    member.take({ kind: 'timeout', timer: 'election' });
    member.take({ kind: 'timeout', timer: 'election' });
    expect(member.state.volatile.role).toBe('pre-candidate');
    member.hear(appendEntries(1, [0, 0], []));
    member.hear({ kind: 'pre-vote-reply', term: 2 as Term, askedIn: 1 as Term, voteGranted: false }, n3);
    expect(member.state.durable.term).toBe(2);
    expect(sends(member.hear(vote(2), n3))).toMatchObject([{ voteGranted: false }]);
    expect(sends(member.hear(vote(3), n3))).toEqual([]);
    // Only the timer ends the stickiness.
    member.take({ kind: 'timeout', timer: 'election' });
    expect(sends(member.hear(vote(3), n3))).toMatchObject([{ voteGranted: true }]);
  });

  it('answers from its lease while it is valid by its own clock, and confirms again afterwards (raft-9)', () => {
    const leader = new Member({ leaseReads: { driftPerMillionMax: 100_000 } });
    leader.lead();
    const read = (id: number) =>
      leader.take({ kind: 'request', id: id as never, request: { kind: 'read', queries: [0], consistency: 'lease' } });
    leader.now = 1_000;
    const [beat] = sends(leader.take({ kind: 'timeout', timer: 'heartbeat' }));
    const round = beat?.kind === 'append-entries' ? beat.round : 0;
    leader.now = 1_040;
    leader.acknowledge(1, round);
    // The lease starts when the round is sent. It lasts 100 ticks, minus a tenth for drift, minus two.
    leader.now = 1_087;
    expect(read(1).map(({ kind }) => kind)).toEqual(['apply']);
    leader.now = 1_088;
    expect(sends(read(2)).map(({ kind }) => kind)).toEqual(['append-entries', 'append-entries']);
    // The waiting read is rejected with the new leader, so that its caller can retry there.
    const ended = leader.hear(appendEntries(2, [1, 1], []));
    expect(replies(ended)).toMatchObject([{ kind: 'refused', reason: 'not-leader', leader: expect.any(String) }]);
  });

  it('has no lease after it has told another member to campaign', () => {
    const leader = new Member({ leaseReads: { driftPerMillionMax: 0 } });
    leader.lead();
    const [beat] = sends(leader.take({ kind: 'timeout', timer: 'heartbeat' }));
    leader.acknowledge(1, beat?.kind === 'append-entries' ? beat.round : 0);
    expect(leader.state.leadership?.lease.startedAt).toBe(0);
    leader.take({ kind: 'request', id: null, request: { kind: 'transfer-leadership', to: n2 } });
    leader.take({ kind: 'timeout', timer: 'transfer' });
    const read = leader.take({
      kind: 'request',
      id: 5 as never,
      request: { kind: 'read', queries: [0], consistency: 'lease' },
    });
    expect(read.map(({ kind }) => kind)).not.toContain('apply');
  });

  it('serves no read before an entry of its own term is committed (raft-8)', () => {
    const leader = new Member();
    leader.take({ kind: 'timeout', timer: 'election' });
    leader.persisted('hard-state');
    leader.hear({ kind: 'request-vote-reply', term: 1 as Term, voteGranted: true });
    const early = leader.take({
      kind: 'request',
      id: 1 as never,
      request: { kind: 'read', queries: [0], consistency: 'read-index' },
    });
    expect(early).toEqual([]);
    leader.persisted('append');
    const beats = sends(leader.acknowledge(1)).filter(({ kind }) => kind === 'append-entries');
    expect(beats).toHaveLength(2);
    expect(leader.acknowledge(1, 1).map(({ kind }) => kind)).toContain('apply');
  });

  it('changes no membership before an entry of its own term is committed (raft-3)', () => {
    const leader = new Member();
    leader.take({ kind: 'timeout', timer: 'election' });
    leader.persisted('hard-state');
    leader.hear({ kind: 'request-vote-reply', term: 1 as Term, voteGranted: true });
    const request = {
      kind: 'change-membership',
      change: { kind: 'simple', change: { kind: 'remove', node: n3 } },
    } as const;
    const early = leader.take({ kind: 'request', id: 1 as never, request });
    expect(replies(early)).toMatchObject([{ kind: 'refused', reason: 'change-in-progress' }]);
  });
});

describe('invalid options', () => {
  it.each([
    ['a message of more entries than a peer takes', { appendEntriesMax: 65_537 }],
    ['more members than a peer takes', { nodes: Array.from({ length: 1_025 }, (_, index) => nodeId(`n${index}`)) }],
    ['a command that no volume takes', { commandBytesMax: 2 ** 26 - 1_023 }],
    ['leases without what they rest on', { leaseReads: { driftPerMillionMax: 0 }, checkQuorum: false }],
    ['a heartbeat that comes too late', { heartbeatTicks: 101 as Ticks }],
  ])('are rejected: %s', (_, options) => {
    expect(() => new Member(options)).toThrow(expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' }));
  });
});

describe('a command in the log', () => {
  it('is normalized as a disk would, so that a restarted member applies the same value', () => {
    const leader = new Member();
    leader.lead();
    const data = { text: Buffer.from('hi'), list: new Array(2), part: new Uint8Array(100).subarray(1, 3) };
    leader.take({ kind: 'request', id: 1 as never, request: { kind: 'propose', commands: [{ data, bytes: 8 }] } });
    const logged = leader.state.durable.log.entries.at(-1)?.data as typeof data;
    expect(logged).toStrictEqual(plainFromBytes(plainToBytes(data)));
    expect(logged.part.buffer.byteLength).toBe(2);
  });

  it('belongs to a proposal of at most 64 MiB', () => {
    const leader = new Member();
    leader.lead();
    const commands = new Array(9).fill({ data: new ArrayBuffer(8_000_000), bytes: 8 });
    const effects = leader.take({ kind: 'request', id: 1 as never, request: { kind: 'propose', commands } });
    expect(replies(effects)).toMatchObject([{ kind: 'refused', reason: 'command-too-large' }]);
  });

  it('is rejected if its text encodes to more bytes than a volume entry holds', () => {
    const leader = new Member({ commandBytesMax: 1 << 25 });
    leader.lead();
    const commands = [{ data: '語'.repeat(23_000_000), bytes: 8 }];
    const effects = leader.take({ kind: 'request', id: 1 as never, request: { kind: 'propose', commands } });
    expect(replies(effects)).toMatchObject([{ kind: 'refused', reason: 'command-too-large' }]);
  });

  it('counts with its real size if the proposer gives less', () => {
    const leader = new Member();
    leader.lead();
    const commands = [{ data: new Uint8Array(1 << 20), bytes: 8 }];
    leader.take({ kind: 'request', id: 1 as never, request: { kind: 'propose', commands } });
    expect(weightOf(leader.state.durable.log.entries.at(-1) as Entry)).toBeGreaterThan(1 << 20);
  });
});

describe('malformed requests', () => {
  it('are rejected with what was expected', () => {
    const leader = new Member({ commandBytesMax: 100, uncommittedBytesMax: 200 });
    leader.lead();
    const reasonOf = (request: unknown) =>
      replies(leader.take({ kind: 'request', id: 1 as never, request: request as Raft['Request'] })).map((reply) =>
        reply.kind === 'refused' ? reply.reason : reply.kind,
      );
    const malformed: unknown[] = [
      null,
      { kind: 'unknown' },
      { kind: 'propose', commands: [] },
      { kind: 'propose', commands: [{ data: 'x', bytes: 0 }] },
      { kind: 'propose', commands: [{ data: { due: new Date(0) }, bytes: 8 }] },
      { kind: 'change-membership', change: { kind: 'joint', changes: new Array(1), autoLeave: true } },
      { kind: 'change-membership', change: { kind: 'simple', change: { kind: Object.create(null), node: 'n4' } } },
      { kind: 'change-membership', change: { kind: 'leave-joint' }, ifVoters: new Array(1) },
      { kind: 'read', queries: 'all', consistency: 'stale' },
      { kind: 'read', queries: [1], consistency: 'guess' },
      { kind: 'read', queries: [1], consistency: 'stale', tellsNext: 1 },
      { kind: 'change-membership', change: { kind: 'simple' } },
      { kind: 'change-membership', change: { kind: 'joint', changes: [{ kind: 'add-learner', node: 'n4' }] } },
      { kind: 'transfer-leadership', to: '' },
    ];
    for (const request of malformed) expect(reasonOf(request)).toEqual(['malformed-request']);
    expect(reasonOf({ kind: 'propose', commands: [{ data: 'x', bytes: 101 }] })).toEqual(['command-too-large']);
    let doubled: unknown = 0;
    for (let level = 0; level < 40; level++) doubled = [doubled, doubled];
    for (const data of ['x'.repeat(200), doubled, new Array(2 ** 32 - 1)])
      expect(reasonOf({ kind: 'propose', commands: [{ data, bytes: 8 }] })).toEqual(['command-too-large']);
    expect(reasonOf({ kind: 'propose', commands: [{ data: 'x', bytes: 100 }] })).toEqual([]);
    expect(reasonOf({ kind: 'propose', commands: [{ data: 'x', bytes: 100 }] })).toEqual(['too-many-outstanding']);
    expect(reasonOf({ kind: 'change-membership', change: { kind: 'unknown' } })).toEqual(['invalid-change']);
    expect(reasonOf({ kind: 'read', queries: [1], consistency: 'lease' })).toEqual(['no-lease']);
    for (const to of ['n9', 'n'.repeat(300)])
      expect(reasonOf({ kind: 'transfer-leadership', to })).toEqual(['not-for-this-role']);
  });
});
