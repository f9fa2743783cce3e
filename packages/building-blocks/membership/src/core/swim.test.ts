import { type NodeId, nodeId } from '@troupe/protocol';
import { checkCore, mutate, TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { PARTITION_HISTORY_MAX, type Swim, type SwimOptions, swim } from '../index.ts';

const [n1, n2, n3, n4, n5] = ['n1', 'n2', 'n3', 'n4', 'n5'].map(nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId];
const SETTLED = 1_500;
type Network = TestNetwork<Swim>;

function cluster(size: number, options: Partial<SwimOptions> = {}, core = swim): Network {
  const network = new TestNetwork(core, {
    seed: 1,
    nodes: size,
    options: (self, nodes) => ({ self, nodes, probeInterval: 10, probeTimeout: 3, ...options }),
  });
  network.run(200);
  return network;
}

function split(network: Network, ...side: NodeId[]): void {
  network.connected = (from, to) => side.includes(from) === side.includes(to);
  network.run(SETTLED);
}

const statuses = (network: Network, id: NodeId): string[] => network.state(id).view.members.map(({ status }) => status);
const serving = (network: Network): NodeId[] => network.ids.filter((id) => network.state(id).view.serving);

/** Lists each time that a member gave another one this status. */
function reports({ log }: Network, status: string): { at: number; by: NodeId; of: NodeId }[] {
  return log.flatMap((entry) =>
    entry.kind === 'indication' && entry.indication.kind === 'member' && entry.indication.member.status === status
      ? [{ at: entry.at, by: entry.node, of: entry.indication.member.id }]
      : [],
  );
}

describe('failure detection', () => {
  it('suspects no member while an indirect probe gets through (SWIM §3.1)', () => {
    const suspicions = (indirectProbes: number): number => {
      const network = cluster(4, { indirectProbes });
      network.connected = (from, to) => !(from === n1 && to === n2);
      network.run(SETTLED);
      return reports(network, 'suspect').length;
    };
    expect(suspicions(3)).toBe(0);
    expect(suspicions(0)).toBeGreaterThan(0);
  });

  it('probes less often while stable, and declares a failure at most one long round later', () => {
    const measure = (stableMultiplier: number) => {
      const network = cluster(3, { stableMultiplier });
      const before = network.state(n1).sequence;
      network.run(400);
      const probes = network.state(n1).sequence - before;
      network.crash(n2);
      network.run(SETTLED);
      return { probes, failedAt: reports(network, 'failed')[0]?.at as number };
    };
    const [usual, resting] = [measure(1), measure(4)];
    expect([usual.probes, resting.probes]).toEqual([40, 10]);
    expect(resting.failedAt).toBeLessThanOrEqual(usual.failedAt + 3 * 40);
  });

  it('declares a failure sooner when other members confirm the suspicion (Lifeguard §IV-B)', () => {
    const suspicionLength = (size: number): number => {
      const network = cluster(size);
      network.crash(n2);
      network.run(SETTLED);
      return (reports(network, 'failed')[0]?.at as number) - (reports(network, 'suspect')[0]?.at as number);
    };
    expect(suspicionLength(2)).toBeGreaterThanOrEqual(6 * 40);
    expect(suspicionLength(8)).toBeGreaterThanOrEqual(40);
    expect(suspicionLength(8)).toBeLessThan(2 * 40);
  });

  it('slows the probes of a member that receives no nacks, and only of that member (Lifeguard §IV-A)', () => {
    const network = cluster(8);
    network.connected = (from, to) => from !== n1 && to !== n1;
    network.run(150);
    expect(network.state(n1).slowdown).toBeGreaterThan(3);
    expect(network.ids.filter((id) => network.state(id).slowdown > 1)).toEqual([n1]);
  });

  it('does not spread the failures that an isolated member saw', () => {
    const network = cluster(5);
    split(network, n1);
    expect(statuses(network, n1)).toEqual(['active', 'failed', 'failed', 'failed', 'failed']);
    split(network);
    expect(reports(network, 'failed').filter(({ by, of }) => by !== n1 && of !== n1)).toEqual([]);
    expect(network.ids.flatMap((id) => statuses(network, id))).toEqual(Array(25).fill('active'));
  });

  it('records partitions in a bounded history', () => {
    const network = cluster(2, { unconfirmedMultiplier: 1, slowdownMax: 1 });
    for (let round = 0; round <= 2 * PARTITION_HISTORY_MAX + 1; round++) {
      network.connected = () => round % 2 === 1;
      network.run(150);
    }
    const { partitions } = network.state(n1).view;
    expect(partitions).toHaveLength(PARTITION_HISTORY_MAX);
    expect(partitions[0]?.detectedAt).toBeGreaterThan(500);
    for (const { detectedAt, healedAt, unreachable } of partitions)
      expect([unreachable, (healedAt as number) > detectedAt]).toEqual([[n2], true]);
  });
});

describe('the split-brain resolver', () => {
  it.each([
    { resolver: null, size: 4, side: [n1], survivors: [n1, n2, n3, n4] },
    { resolver: { strategy: 'keep-majority' }, size: 5, side: [n1, n2], survivors: [n3, n4, n5] },
    { resolver: { strategy: 'keep-majority' }, size: 4, side: [n2, n3], survivors: [n1, n4] },
    { resolver: { strategy: 'static-quorum', size: 4 }, size: 5, side: [n1], survivors: [n2, n3, n4, n5] },
    { resolver: { strategy: 'static-quorum', size: 2 }, size: 4, side: [n1, n2], survivors: [] },
    { resolver: { strategy: 'keep-oldest' }, size: 5, side: [n1, n5], survivors: [n1, n5] },
    { resolver: { strategy: 'keep-oldest' }, size: 3, side: [n1], survivors: [n2, n3] },
  ] as const)('with $resolver keeps $survivors when $side is cut off', ({ resolver, size, side, survivors }) => {
    const network = cluster(size, { resolver });
    split(network, ...side);
    expect(serving(network)).toEqual(survivors);
    split(network);
    expect(serving(network)).toEqual(network.ids);
  });

  it('admits no member on the losing side, which could otherwise outgrow the winner', () => {
    const network = new TestNetwork(swim, {
      seed: 1,
      nodes: 7,
      options: (self) => ({
        self,
        nodes: [n1, n2, n3],
        probeInterval: 10,
        resolver: { strategy: 'keep-majority' } as const,
      }),
    });
    const joiners = network.ids.slice(3);
    network.faults = { ...network.faults, crashLossPerMille: 1_000 };
    for (const id of joiners) network.crash(id);
    network.run(200);
    network.connected = (from, to) => [n2, n3].includes(from) === [n2, n3].includes(to);
    for (const id of joiners) network.restart(id);
    network.run(SETTLED);
    expect(serving(network)).toEqual([n2, n3]);
    split(network);
    expect(serving(network)).toEqual(network.ids);
  });

  it('admits a removed member again when it turns out to be running', () => {
    const network = cluster(3, { resolver: { strategy: 'keep-majority' }, role: 'primary' });
    split(network, n1);
    network.request(n2, { kind: 'remove', id: n1 });
    split(network);
    expect(network.state(n3).view.members[0]).toMatchObject({ id: n1, status: 'active', joinOrder: 1 });
    expect(network.state(n1).view.holders.get('primary')).toBe(n2);
  });
});

describe('bad input', () => {
  it.each<[string, (message: Swim['Message']) => unknown]>([
    ['malformed message', () => null],
    ['malformed message', (message) => ({ ...message, kind: 'other' })],
    ['malformed message', (message) => ({ ...message, kind: 'ack', target: 7 })],
    ['malformed message', (message) => ({ ...message, rumors: [null] })],
    ['malformed message', (message) => ({ ...message, kind: 'sync', members: [{}] })],
    ['malformed message', (message) => ({ ...message, sender: { ...message.sender, incarnation: Number.NaN } })],
    ['malformed message', (message) => ({ ...message, sender: { ...message.sender, metadata: new Map() } })],
    ['unknown message version', (message) => ({ ...message, version: 2 })],
    ['message from another cluster', (message) => ({ ...message, cluster: 'other' })],
    ['misaddressed message', (message) => ({ ...message, sender: message.recipient })],
  ])('counts and drops a message (%s, case %#)', (reason, corrupt) => {
    const corrupted = mutate(swim, {
      out: (out, { self }) => (self === n2 ? { send: (to, message) => out.send(to, corrupt(message) as never) } : {}),
    });
    const network = cluster(2, {}, corrupted);
    expect([...network.ignored(n1).keys()]).toEqual([reason]);
    expect(network.state(n1).members.get(n2)?.incarnation).toBe(0);
  });

  it.each([null, { kind: 'other' }, { kind: 'update', role: 7 }])('rejects the request %j', (request) => {
    const network = cluster(1);
    network.request(n1, request as never);
    expect(network.log.at(-1)).toMatchObject({ reply: { kind: 'rejected', reason: 'invalid request' } });
  });
});

it('is a deterministic core with plain state', () => {
  const network = new TestNetwork(swim, {
    seed: 2,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes, probeInterval: 20, unconfirmedMultiplier: 1 }),
    faults: { delayMax: 4, lossPerMille: 100 },
    record: true,
  });
  network.after(50, () => network.crash(n3));
  network.after(300, () => network.restart(n3));
  network.after(350, () => network.request(n1, { kind: 'leave' }));
  network.run(450);
  expect(statuses(network, n2)).toEqual(['left', 'active', 'active']);
  checkCore(swim, network.runs);
});
