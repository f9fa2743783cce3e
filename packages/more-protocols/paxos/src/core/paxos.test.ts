import { type NodeId, nodeId } from '@troupe/protocol';
import { checkCore, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { type MultiPaxos, multiPaxos, type PaxosOptions, paxosSettings, singleDecreePaxos } from '../index.ts';

const ids = (...names: string[]): NodeId[] => names.map(nodeId);
const [n1, n2, n3] = ids('n1', 'n2', 'n3') as [NodeId, NodeId, NodeId];

/** Each node's machine counts its commands. */
function group(nodes: number, options: (self: NodeId) => Partial<PaxosOptions> = () => ({})) {
  const counts = new Map<NodeId, number>();
  const network = new TestNetwork(multiPaxos, {
    seed: 1,
    nodes,
    options: (self, all) => ({ self, nodes: all, ...options(self) }),
    machine: (self) => {
      counts.set(self, 0);
      return (command): MultiPaxos['Result'] => {
        const count = counts.get(self) as number;
        if (command.kind === 'query') return { kind: 'answered', answers: [count] };
        if (command.kind === 'snapshot') return { kind: 'snapshot', data: Uint8Array.of(count) };
        counts.set(self, command.kind === 'apply' ? count + command.commands.length : (command.data[0] as number));
        return command.kind === 'apply' ? { kind: 'applied', results: [counts.get(self)] } : { kind: 'restored' };
      };
    },
  });
  network.run(1_000);
  const leader = (): NodeId =>
    network.ids.find((id) => network.isUp(id) && network.state(id).role.kind === 'leading') as NodeId;
  const ask = (request: MultiPaxos['Request'], to = leader()) => {
    const id = network.request(to, request);
    network.run(10);
    const found = network.log.find((entry) => entry.kind === 'reply' && entry.id === id);
    return found?.kind === 'reply' ? found.reply : undefined;
  };
  const propose = () => ask({ kind: 'propose', commands: [{ data: 'x', bytes: 1 }] });
  const others = (): NodeId[] => network.ids.filter((id) => id !== leader());
  return { network, counts, leader, others, ask, propose };
}

describe('quorum sizes', () => {
  const settings = (options: Partial<PaxosOptions>) =>
    paxosSettings({ self: n1, nodes: ids('n1', 'n2', 'n3', 'n4'), ...options });

  it.each([
    [{}, [2, 3]],
    [{ phase2Quorum: 1 }, [4, 1]],
    [{ phase1Quorum: 3 }, [3, 2]],
    [{ acceptors: [n1, n2, n3] }, [2, 2]],
  ])('%j gives %j', (options, [phase1Quorum, phase2Quorum]) => {
    expect(settings(options)).toMatchObject({ phase1Quorum, phase2Quorum });
  });

  it.each([
    { phase1Quorum: 2, phase2Quorum: 2 },
    { phase2Quorum: 5 },
    { acceptors: ids('n9') },
    { proposers: [] },
    { windowSlots: 0 },
  ])('rejects %j', (options) => {
    expect(() => settings(options)).toThrow(expect.objectContaining({ code: 'TROUPE_CORE_OPTIONS' }));
  });
});

describe('Multi-Paxos', () => {
  it('keeps its leader and ballot when a partitioned node returns', () => {
    const { network, leader, others } = group(3);
    const [first, [isolated]] = [leader(), others()];
    const { promised } = network.state(first).log;
    network.connected = (from, to) => from !== isolated && to !== isolated;
    network.run(3_000);
    network.connected = () => true;
    network.run(1_000);
    expect(network.ids.map((id) => [network.state(id).leader, network.state(id).log.promised])).toEqual(
      Array(3).fill([first, promised]),
    );
  });

  it('commits with two of five acceptors, but then needs four to elect a leader', () => {
    const { network, leader, others, propose } = group(5, () => ({ phase2Quorum: 2 }));
    const first = leader();
    const stopped = others().slice(1);
    for (const id of stopped) network.crash(id);
    network.run(1_000);
    expect(propose()).toEqual({ kind: 'committed', results: [1] });
    network.crash(first);
    for (const id of stopped.slice(1)) network.restart(id);
    network.run(2_000);
    expect(leader()).toBeUndefined();
    network.restart(stopped[0] as NodeId);
    network.run(2_000);
    expect(propose()).toEqual({ kind: 'committed', results: [2] });
  });

  it('bounds its log, and sends a snapshot to a learner that missed the dropped slots', () => {
    const { network, counts, propose } = group(3, () => ({ acceptors: [n1, n2], snapshotSlots: 10 }));
    network.crash(n3);
    for (let n = 0; n < 95; n++) propose();
    expect(network.state(n1).log.entries.size).toBeLessThan(20);
    network.restart(n3);
    network.run(200);
    expect([...counts.values()]).toEqual([95, 95, 95]);
  });

  it.each([8_192, 1])(
    "never chooses a former leader's votes after a read has missed them (snapshotSlots %d)",
    (snapshotSlots) => {
      const { network, leader, others, propose, ask, counts } = group(3, () => ({ snapshotSlots }));
      const read = () => ask({ kind: 'read', queries: [null], consistency: 'linearizable' });
      const [first, rest] = [leader(), others()];
      network.connected = (from, to) => from === to;
      for (let n = 0; n < 5; n++) propose();
      network.crash(first);
      network.connected = () => true;
      network.run(1_000);
      expect(read()).toEqual({ kind: 'read', answers: [0] });
      network.run(100);
      network.crash(leader());
      network.restart(first);
      network.run(2_000);
      expect(read()).toEqual({ kind: 'read', answers: [0] });
      expect([first, ...rest].map((id) => counts.get(id))).toEqual([0, 0, 0]);
    },
  );

  it('writes a vote once, however often a slow disk makes the leader retransmit it', () => {
    const { network, propose, counts } = group(3, () => ({ phase2Quorum: 3 }));
    network.faults = { ...network.faults, persistDelayMax: 5_000 };
    propose();
    network.run(10_000);
    expect([...counts.values()]).toEqual([1, 1, 1]);
    expect(network.ids.some((id) => network.ignored(id).has('a vote that is being written'))).toBe(true);
    expect(network.ids.flatMap((id) => network.state(id).writes)).toEqual([]);
  });

  it('ignores a proposer that has other quorum sizes', () => {
    const { network, leader } = group(3, (self) =>
      self === n1 ? { phase2Quorum: 1, proposers: [n1] } : { proposers: [n1] },
    );
    expect(leader()).toBeUndefined();
    expect([...network.ignored(n2).keys()]).toEqual(['a proposer with other nodes, acceptors or quorums']);
  });

  it('rejects requests that are malformed, too large, beyond the window or sent to a follower', () => {
    const { network, ask, propose, leader, others } = group(3, () => ({ commandBytesMax: 10, windowSlots: 1 }));
    expect(ask({ kind: 'propose' } as never)).toMatchObject({ reason: 'malformed-request' });
    expect(ask({ kind: 'propose', commands: [{ data: '', bytes: 11 }] })).toMatchObject({
      reason: 'command-too-large',
    });
    expect(ask({ kind: 'propose', commands: [] }, others()[0])).toMatchObject({
      reason: 'not-leader',
      leader: leader(),
    });
    network.connected = () => false;
    expect([propose(), propose()]).toMatchObject([undefined, { reason: 'too-many-outstanding' }]);
  });
});

describe('single-decree Paxos', () => {
  it('gives a late proposer and a learner that was down the value chosen first', () => {
    const core = singleDecreePaxos<string>();
    const options = (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes, acceptors: [n1, n2] });
    const network = new TestNetwork(core, { seed: 1, nodes: 3, options, record: true });
    network.crash(n3);
    network.request(n1, { kind: 'propose', value: 'tea' });
    network.run(100);
    network.restart(n3);
    network.request(n2, { kind: 'propose', value: 'coffee' });
    network.request(n3, { kind: 'propose', value: 'milk' });
    network.request(n3, { kind: 'learn' });
    network.run(100);
    const tea = { kind: 'chosen', value: 'tea' };
    const replies = network.log.flatMap((entry) => (entry.kind === 'reply' ? [entry.reply] : []));
    expect(replies).toEqual([tea, tea, { kind: 'rejected', reason: 'not-a-proposer' }, tea]);
    checkCore(core, network.runs);
  });
});
