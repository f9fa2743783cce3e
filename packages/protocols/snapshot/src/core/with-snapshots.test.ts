import { type Core, keyed, type NodeId, nodeId, type Ticks } from '@troupe/protocol';
import { type Chatter, chatter, checkCore, TestNetwork } from '@troupe/protocol/testing';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { isConsistentCut, messagesInFlight } from './global-snapshot.ts';
import { core, network, type Passing, passing, repliesOf, TAKE, takenBy, tokensIn } from './passing.fixture.ts';
import type { ChannelEnds } from './topology.ts';
import { withSnapshots } from './with-snapshots.ts';

describe('a core with snapshots', () => {
  it('behaves like the core without snapshots', () => {
    const options = (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes });
    const plain = new TestNetwork(passing, { seed: 3, nodes: 4, options });
    const wrapped = new TestNetwork(core, { seed: 3, nodes: 4, options });
    for (const system of [plain, wrapped]) system.run(200);
    expect(wrapped.ids.map((id) => wrapped.state(id).core)).toEqual(plain.ids.map((id) => plain.state(id)));
  });

  it('is a conforming core while snapshots are taken', () => {
    const system = network(1);
    for (let i = 0; i < 10; i++) system.after(i * 7, () => system.request(system.ids[i % 4] as NodeId, TAKE));
    system.run(200);
    expect(takenBy(system)).toHaveLength(10);
    checkCore(core, system.runs);
  });

  it('is a conforming core around a keyed core, whose state contains the node list', () => {
    const each = withSnapshots(keyed(passing));
    const options = (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes });
    const system = new TestNetwork(each, { seed: 1, nodes: 3, options, record: true });
    system.after(1, () => system.request(nodeId('n1'), TAKE));
    system.run(20);
    expect(system.log.filter(({ kind }) => kind === 'reply')).toHaveLength(1);
    checkCore(each, system.runs);
  });

  it('records exactly one token in each of several concurrent snapshots', () => {
    let inFlight = 0;
    for (let seed = 0; seed < repetitions(200); seed++) {
      const system = network(seed);
      for (const id of system.ids) system.after(50 + (seed % 5), () => system.request(id, TAKE));
      system.run(300);
      const taken = takenBy(system);
      expect(taken).toHaveLength(4);
      expect(new Set(taken.map(({ id }) => id)).size).toBe(4);
      for (const snapshot of taken) {
        expect(tokensIn(snapshot)).toBe(1);
        inFlight += messagesInFlight(snapshot).length;
      }
    }
    expect(inFlight).toBeGreaterThan(repetitions(50));
  });

  it('records exactly one token over channels that reorder messages', () => {
    for (let seed = 0; seed < repetitions(200); seed++) {
      const system = network(seed, { order: 'any' }, 4, 20);
      for (const id of system.ids) system.after(50, () => system.request(id, TAKE));
      system.run(600);
      expect(takenBy(system).map(tokensIn)).toEqual([1, 1, 1, 1]);
    }
  });

  it('covers graphs that are not strongly connected, and nodes without inbound channels', () => {
    const idle: Core<Passing> = { ...passing, step: () => {} };
    const still = withSnapshots(idle);
    for (const channels of [
      [],
      [['n1', 'n2']],
      [
        ['n1', 'n2'],
        ['n2', 'n3'],
        ['n3', 'n4'],
      ],
    ]) {
      const ends = channels.map(([from, to]) => ({ from, to })) as unknown as readonly ChannelEnds[];
      const system = new TestNetwork(still, {
        seed: 1,
        nodes: 4,
        options: (self, nodes) => ({ self, nodes, channels: ends }),
      });
      system.after(5, () => system.request(nodeId('n3'), TAKE));
      system.run(50);
      const [reply] = repliesOf(system as never);
      expect(reply?.kind === 'global-snapshot' && reply.snapshot.parts.map(({ node }) => node)).toEqual([
        'n1',
        'n2',
        'n3',
        'n4',
      ]);
    }
  });

  it('aborts a snapshot when a node is down or restarts, and reports the reason and the missing nodes', () => {
    const down = network(1, { snapshotTicks: 40 as Ticks });
    down.after(10, () => down.crash(nodeId('n3')));
    down.after(20, () => down.request(nodeId('n1'), TAKE));
    down.run(100);
    // The other nodes are still waiting for the crashed node's marker.
    expect(repliesOf(down)).toEqual([
      expect.objectContaining({ reason: 'timed out', missing: ['n1', 'n2', 'n3', 'n4'], silent: ['n3'] }),
    ]);
    const back = network(1, { snapshotTicks: 400 as Ticks });
    back.after(10, () => back.crash(nodeId('n3')));
    back.after(20, () => back.request(nodeId('n1'), TAKE));
    back.after(30, () => back.restart(nodeId('n3')));
    back.after(60, () => back.request(nodeId('n3'), TAKE));
    back.run(100);
    expect(
      repliesOf(back).map((reply) => (reply.kind === 'global-snapshot-aborted' ? reply.reason : reply.kind)),
    ).toEqual(['a node restarted', 'global-snapshot']);
  });

  it('discards the snapshots of a crashed initiator, and can take new ones', () => {
    for (let seed = 0; seed < repetitions(30); seed++) {
      const system = network(seed, { snapshotTicks: 50 as Ticks }, 4, 1 + (seed % 6));
      const [n1, n2] = system.ids as [NodeId, NodeId];
      system.after(5, () => {
        for (let i = 0; i < 16; i++) system.request(n1, TAKE);
      });
      system.after(6, () => system.crash(n1));
      system.after(7, () => system.restart(n1));
      system.after(200, () => system.request(n1, TAKE));
      system.after(300, () => system.request(n2, TAKE));
      system.run(350);
      expect(repliesOf(system).map(({ kind }) => kind)).toEqual(['global-snapshot', 'global-snapshot']);
      expect(system.ids.map((id) => system.state(id).recordings.size)).toEqual([0, 0, 0, 0]);
    }
  });

  it('aborts snapshots beyond SNAPSHOTS_MAX', () => {
    const system = network(1);
    for (let i = 0; i < 20; i++) system.after(10, () => system.request(nodeId('n1'), TAKE));
    system.run(100);
    const reasons = repliesOf(system).flatMap((reply) =>
      reply.kind === 'global-snapshot-aborted' ? [reply.reason] : [],
    );
    expect(reasons).toEqual(Array.from({ length: 4 }, () => 'too many snapshots at once'));
    expect(takenBy(system)).toHaveLength(16);
  });

  it('ignores malformed, foreign and late messages, and reports the reason', () => {
    const system = network(1, {}, 2);
    const [n1, n2] = system.ids as [NodeId, NodeId];
    const state = core.init({ self: n1, nodes: [n1, n2] }, undefined);
    const ignored: string[] = [];
    const out = { ignore: (reason: string) => ignored.push(reason), send: () => {} } as never;
    const tell = (from: NodeId, message: unknown) =>
      core.step(state, { kind: 'message', now: 0 as Ticks, from, message: message as never }, out);
    for (const message of [
      undefined,
      5,
      {},
      { kind: 'marker' },
      { kind: 'part', id: 'x', part: null },
      { kind: 'part', id: 'x', part: { node: n2, core: {}, channels: [] } },
      {
        kind: 'part',
        id: 'x',
        part: { node: n2, core: { timers: [], persists: [], failed: [], held: [] }, channels: [null] },
      },
      { kind: 'objection', id: 'x', reason: 'any text' },
      { kind: 'payload' },
    ])
      tell(n2, message);
    expect(new Set(ignored.splice(0))).toEqual(new Set(['a malformed message']));
    tell(nodeId('stranger'), { kind: 'restarted' });
    for (const kind of ['begin', 'marker']) tell(n2, { kind, id: 'x', initiator: 'stranger', sent: 0 });
    tell(n2, { kind: 'begin', id: 'n1/0/9', initiator: n1 });
    tell(n2, { kind: 'ended', id: 'n2/0/0' });
    tell(n2, { kind: 'marker', id: 'n2/0/0', initiator: n2, sent: 0 });
    tell(n2, { kind: 'objection', id: 'n1/0/9', reason: 'timed out' });
    tell(n2, { kind: 'ended', id: 'n1/0/9' });
    expect(ignored).toEqual([
      'a message of a stranger',
      'a snapshot of a stranger',
      'a snapshot of a stranger',
      'a snapshot that is over',
      'a snapshot that is over',
      'an objection to no snapshot that is taken here',
      'an end that is not for its sender to say',
    ]);
  });

  it('rejects invalid options', () => {
    const [n1, n2] = [nodeId('n1'), nodeId('n2')];
    expect(() => core.init({ self: n1, nodes: [n2] }, undefined)).toThrow(
      'Expected options.nodes to include options.self',
    );
    expect(() => core.init({ self: n1, nodes: [n1], order: 'some' as never }, undefined)).toThrow(
      "order to be 'fifo' or 'any'",
    );
    expect(() => core.init({ self: n1, nodes: [n1], channels: [{ from: n1, to: n2 }] }, undefined)).toThrow(
      'options.channels',
    );
    // Peers would reject this node's snapshot ids as too long.
    expect(() => core.init({ self: n1, nodes: [n1, nodeId('n'.repeat(257))] }, undefined)).toThrow('256 characters');
    expect(() => core.init({ self: n1, nodes: [n1], snapshotTicks: 0 as Ticks }, undefined)).toThrow('snapshotTicks');
  });

  it('rejects a core that keeps state elsewhere at compile time', () => {
    // @ts-expect-error a chatter applies commands, and asks a lower layer
    const refused = () => withSnapshots<Chatter>(chatter('c'));
    expectTypeOf(refused).toBeFunction();
  });
});

describe('a cut', () => {
  it('is consistent if no node has seen an event that its origin had not recorded', () => {
    const [n1, n2] = [nodeId('n1'), nodeId('n2')];
    const vectors = (ofFirst: number, seenOfFirst: number) =>
      new Map([
        [n1, new Map([[n1, ofFirst]])],
        [
          n2,
          new Map([
            [n1, seenOfFirst],
            [n2, 3],
          ]),
        ],
      ]);
    expect([isConsistentCut(vectors(2, 2)), isConsistentCut(vectors(2, 3))]).toEqual([true, false]);
    for (const stamp of [undefined, { time: 1, node: n1 }, new Map([[n1, 'x']])])
      expect(() => isConsistentCut(new Map([[n1, stamp]]))).toThrow('Expected the stamp of a vector clock for n1');
  });
});
