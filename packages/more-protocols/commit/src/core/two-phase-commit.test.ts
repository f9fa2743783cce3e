import {
  CoreDriver,
  EffectRecorder,
  fingerprint,
  type KeyedRequest,
  keyed,
  type NodeId,
  nodeId,
  type RequestId,
  type Ticks,
} from '@troupe/protocol';
import { checkCore, type NetworkFaults, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import type { CommitMessage, CommitReply, CommitRequest, Decision, Vote } from './messages.ts';
import type { TwoPhaseCommit } from './state.ts';
import { twoPhaseCommit } from './two-phase-commit.ts';

const [n1, n2, n3] = [nodeId('n1'), nodeId('n2'), nodeId('n3')];

function network(faults: Partial<NetworkFaults> = {}, seed = 1): TestNetwork<TwoPhaseCommit> {
  return new TestNetwork(twoPhaseCommit, {
    seed,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes, coordinator: nodes[0] as NodeId }),
    faults,
    record: true,
  });
}

const vote = (net: TestNetwork<TwoPhaseCommit>, node: NodeId, value: Vote): number | undefined =>
  net.request(node, { kind: 'vote', vote: value });

function decisions(net: TestNetwork<TwoPhaseCommit>): Map<NodeId, Set<Decision>> {
  const told = new Map<NodeId, Set<Decision>>();
  for (const entry of net.log) {
    if (entry.kind !== 'indication' || entry.indication.kind !== 'decided') continue;
    told.set(entry.node, (told.get(entry.node) ?? new Set()).add(entry.indication.decision));
  }
  return told;
}

const everyone = (decision: Decision) => new Map([n1, n2, n3].map((node) => [node, new Set([decision])]));

const replies = (net: TestNetwork<TwoPhaseCommit>): CommitReply[] =>
  net.log.flatMap((entry) => (entry.kind === 'reply' ? [entry.reply] : []));

describe('two-phase commit', () => {
  it('commits if all participants vote yes, and replies to the begin request', () => {
    const net = network();
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    vote(net, n3, 'yes');
    net.run(50);
    expect(decisions(net)).toEqual(everyone('commit'));
    expect(replies(net)).toContainEqual({ kind: 'outcome', decision: 'commit' });
  });

  it('aborts if one participant votes no', () => {
    const net = network();
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    vote(net, n3, 'no');
    net.run(50);
    expect(decisions(net)).toEqual(everyone('abort'));
  });

  it('asks for missing votes, and aborts when they time out', () => {
    const net = network();
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    net.run(20);
    const asked = net.log.flatMap((entry) =>
      entry.kind === 'indication' && entry.indication.kind === 'prepare' ? [entry.node] : [],
    );
    expect(asked).toContain(n3);
    net.run(300);
    expect(decisions(net).get(n1)).toEqual(new Set(['abort']));
    expect(decisions(net).get(n2)).toEqual(new Set(['abort']));
  });

  it('gives every participant the full vote timeout, even if another voted early or restarted in doubt', () => {
    for (const crashes of [false, true]) {
      const net = network();
      vote(net, n2, 'yes');
      net.after(60, () => net.request(n1, { kind: 'begin' }));
      net.after(65, () => crashes && net.crash(n2));
      net.after(70, () => crashes && net.restart(n2));
      net.after(155, () => vote(net, n3, 'yes'));
      net.run(400);
      expect(decisions(net)).toEqual(everyone('commit'));
    }
  });

  it('rejects a second vote, a vote on the coordinator and a begin on a participant', () => {
    const net = network();
    vote(net, n2, 'yes');
    vote(net, n2, 'no');
    vote(net, n1, 'yes');
    net.request(n2, { kind: 'begin' });
    net.run(20);
    expect(replies(net)).toEqual(
      expect.arrayContaining([
        { kind: 'voted', vote: 'yes' },
        { kind: 'refused', reason: 'it has voted already' },
        { kind: 'refused', reason: 'vote is for participants' },
        { kind: 'refused', reason: 'begin is for the coordinator' },
      ]),
    );
  });

  it('lets an in-doubt participant learn the decision from a peer while the coordinator is down', () => {
    const net = network();
    // n3 receives the prepare message, but not the decision.
    net.connected = (from, to) => !(from === n1 && to === n3 && net.now > 0);
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    vote(net, n3, 'yes');
    net.run(20);
    expect(decisions(net).has(n3)).toBe(false);
    net.crash(n1);
    net.run(200);
    expect(decisions(net)).toEqual(everyone('commit'));
  });

  it('aborts when the coordinator restarts without a decision', () => {
    const net = network();
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    net.run(5);
    net.crash(n1);
    net.run(20);
    net.restart(n1);
    net.run(300);
    expect(decisions(net).get(n1)).toEqual(new Set(['abort']));
    expect(decisions(net).get(n2)).toEqual(new Set(['abort']));
  });

  it('lets a restarted coordinator begin both an interrupted transaction and a new one', () => {
    const net = new TestNetwork(keyed(twoPhaseCommit), {
      seed: 1,
      nodes: 3,
      options: (self, nodes) => ({ self, nodes, coordinator: nodes[0] as NodeId }),
    });
    const ask = (node: NodeId, key: string, request: CommitRequest) =>
      net.request(node, { kind: 'request', key, request } as KeyedRequest<CommitRequest>);
    ask(n1, 'before', { kind: 'begin' });
    net.run(5);
    net.crash(n1);
    net.run(5);
    net.restart(n1);
    for (const key of ['before', 'after']) {
      ask(n1, key, { kind: 'begin' });
      for (const node of [n2, n3]) ask(node, key, { kind: 'vote', vote: 'yes' });
    }
    net.run(50);
    const told = net.log.flatMap((entry) => (entry.kind === 'indication' ? [entry.indication] : []));
    for (const key of ['before', 'after'])
      expect(told.filter((one) => one.key === key && one.indication.kind === 'decided')).toEqual(
        [n1, n2, n3].map(() => ({ key, indication: { kind: 'decided', decision: 'commit' } })),
      );
  });

  it('ignores inquiries about a retired transaction, even after a restart', () => {
    const net = new TestNetwork(keyed(twoPhaseCommit, { numbered: true }), {
      seed: 1,
      nodes: 3,
      options: (self, nodes) => ({ self, nodes, coordinator: nodes[0] as NodeId }),
    });
    const ask = (node: NodeId, request: CommitRequest) =>
      net.request(node, { kind: 'request', key: '0', request } as KeyedRequest<CommitRequest>);
    ask(n1, { kind: 'begin' });
    for (const node of [n2, n3]) ask(node, { kind: 'vote', vote: 'yes' });
    net.run(20);
    net.request(n1, { kind: 'retire', below: 1 });
    net.run(5);
    net.crash(n1);
    net.restart(n1);
    // A new instance on n2 votes again, and then asks about the retired transaction.
    net.request(n2, { kind: 'remove', key: '0' });
    ask(n2, { kind: 'vote', vote: 'yes' });
    net.run(500);
    const told = net.log.flatMap((entry) => (entry.kind === 'indication' ? [entry.indication.indication] : []));
    expect(told).not.toContainEqual({ kind: 'decided', decision: 'abort' });
    expect([...net.ignored(n1).keys()]).toEqual(['a message for a key that is retired']);
  });

  it('agrees under crashes, loss, duplication and slow disks, and reaches both outcomes', () => {
    const outcomes = new Set<Decision>();
    for (let seed = 0; seed < 60; seed++) {
      const net = network({ delayMax: 8, lossPerMille: 100, duplicatePerMille: 100, persistDelayMax: 8 }, seed);
      net.request(n1, { kind: 'begin' });
      vote(net, n2, 'yes');
      net.after(seed % 20, () => vote(net, n3, seed % 4 === 0 ? 'no' : 'yes'));
      const victim = net.ids[seed % 3] as NodeId;
      net.after(5 + (seed % 30), () => net.crash(victim));
      net.after(60, () => net.restart(victim));
      net.run(600);
      const told = new Set([...decisions(net).values()].flatMap((set) => [...set]));
      expect(told.size, `seed ${seed}`).toBeLessThanOrEqual(1);
      for (const decision of told) outcomes.add(decision);
    }
    expect(outcomes).toEqual(new Set(['commit', 'abort']));
  });

  it('is a conforming core', () => {
    const net = network({ delayMax: 5, lossPerMille: 50, duplicatePerMille: 100, persistDelayMax: 4 }, 7);
    net.request(n1, { kind: 'begin' });
    vote(net, n2, 'yes');
    vote(net, n3, 'yes');
    net.after(9, () => net.crash(n2));
    net.after(30, () => net.restart(n2));
    net.run(300);
    checkCore(twoPhaseCommit, net.runs);
  });

  it('ignores malformed messages and messages from unexpected senders', () => {
    const bad = [
      null,
      'vote',
      { kind: 'vote' },
      { kind: 'vote', vote: 'maybe' },
      { kind: 'decision', decision: 1 },
      {},
    ];
    const ignoredBy = (self: NodeId, from: NodeId, message: unknown): boolean => {
      const state = twoPhaseCommit.init({ self, nodes: [n1, n2, n3], coordinator: n1 }, undefined);
      const before = fingerprint(state);
      const out = new EffectRecorder<TwoPhaseCommit>();
      twoPhaseCommit.step(state, { kind: 'message', now: 1 as Ticks, from, message: message as CommitMessage }, out);
      return fingerprint(state) === before && out.take().every(({ kind }) => kind === 'ignore');
    };
    for (const message of bad) expect([ignoredBy(n1, n3, message), ignoredBy(n2, n3, message)]).toEqual([true, true]);
    expect(ignoredBy(n2, nodeId('n9'), { kind: 'decision', decision: 'abort' })).toBe(true);
    expect(ignoredBy(n2, n3, { kind: 'prepare' })).toBe(true);
    expect(ignoredBy(n2, n1, { kind: 'decision', decision: 'commit' })).toBe(true);
    expect(ignoredBy(n1, n2, { kind: 'vote', vote: 'yes' })).toBe(true);
  });

  /** Runs one participant with this test as its host. */
  function alone() {
    const [sent, timers, told]: [[NodeId, CommitMessage][], number[], unknown[]] = [[], [], []];
    const driver = new CoreDriver<TwoPhaseCommit>(
      twoPhaseCommit,
      { self: n2, nodes: [n1, n2], coordinator: n1 },
      {
        choose: () => 0,
        send: (to, message) => sent.push([to, message]),
        setTimer: (ticket) => timers.push(ticket),
        cancelTimer: () => {},
        persist: () => {},
        apply: () => {},
        reply: (_id, reply) => told.push(reply),
        indicate: (indication) => told.push(indication),
        request: () => {},
      },
    );
    driver.start(0 as Ticks, false);
    return { driver, sent, timers, told };
  }

  it('replies to a vote request whose write failed around an abort, and decides only once', () => {
    for (const failsFirst of [true, false]) {
      const { driver, timers, told } = alone();
      driver.request(1 as Ticks, 7 as RequestId, { kind: 'vote', vote: 'yes' });
      if (failsFirst) driver.persistFailed(2 as Ticks, 0, 'no space');
      driver.message(3 as Ticks, n1, { kind: 'decision', decision: 'abort' });
      if (!failsFirst) driver.persistFailed(4 as Ticks, 0, 'no space');
      for (const ticket of timers) driver.timeout(30 as Ticks, ticket);
      driver.persisted(31 as Ticks, driver.situation.nextSequence - 1);
      expect(told).toEqual([
        { kind: 'refused', reason: 'it is decided already' },
        { kind: 'decided', decision: 'abort' },
      ]);
    }
  });

  it('retries a failed write, and holds back the vote until it is durable', () => {
    const { driver, sent, timers } = alone();
    driver.message(1 as Ticks, n1, { kind: 'prepare' });
    driver.request(2 as Ticks, null, { kind: 'vote', vote: 'yes' });
    driver.persistFailed(3 as Ticks, 0, 'no space');
    expect(sent).toEqual([]);
    driver.timeout(4 as Ticks, timers[0] as number);
    driver.persisted(5 as Ticks, 1);
    expect(sent).toEqual([[n1, { kind: 'vote', vote: 'yes' }]]);
  });

  it('rejects invalid options', () => {
    const start = (options: Partial<TwoPhaseCommit['Options']>) => () =>
      twoPhaseCommit.init({ self: n1, nodes: [n1, n2], coordinator: n1, ...options }, undefined);
    for (const wrong of [{ self: n3 }, { coordinator: n3 }, { askTicks: 0 as Ticks }])
      expect(start(wrong)).toThrow(expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' }));
  });
});
