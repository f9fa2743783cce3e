import { protocol } from 'troupe/compose';
import { type AnyShape, type Core, type NodeId, nodeId } from 'troupe/protocol';
import { TestNetwork } from 'troupe/protocol/testing';
import { withSnapshots } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { fifo } from './broadcasts.ts';
import { paxos } from './paxos.ts';

type Network = TestNetwork<AnyShape>;

const nodes = ['n1', 'n2', 'n3'].map(nodeId);
const repliesOf = ({ log }: Network) => log.flatMap((each) => (each.kind === 'reply' ? [each.reply] : []));

/** Makes calls, takes a global snapshot after some ticks, and continues from it in a new network. That happens twice. */
function restoredTwice(core: object, ticks: number, call: (network: Network, node: NodeId, turn: number) => void) {
  const create = (restore?: unknown): Network =>
    new TestNetwork(withSnapshots(core as never) as Core<AnyShape>, {
      seed: ticks,
      nodes: 3,
      options: (self, nodes) => ({ self, nodes, restore }),
    });
  let network = create();
  network.run(500);
  for (const turn of [0, 1]) {
    for (const node of nodes) call(network, node, turn);
    network.run(ticks);
    network.request(nodes[0] as NodeId, { kind: 'take-global-snapshot' });
    network.run(500);
    network = create(repliesOf(network).find((reply) => 'snapshot' in reply).snapshot);
  }
  network.run(5_000);
  return network;
}

const TICKS = [0, 2, 5, 10, 20, 40];

it.each(TICKS)('the broadcasts continue from a global snapshot after %i ticks', (ticks) => {
  const network = restoredTwice(fifo, ticks, (network, node, turn) => {
    for (const count of [0, 1])
      network.request(node, { handler: 'add', payload: 10 * nodes.indexOf(node) + 2 * turn + count });
  });
  for (const node of nodes) {
    const delivered: number[] = network.state(node).core.data.delivered;
    const bySender = delivered.toSorted((a, b) => Math.floor(a / 10) - Math.floor(b / 10));
    expect(bySender).toEqual([0, 1, 2, 3, 10, 11, 12, 13, 20, 21, 22, 23]);
  }
});

it.each(TICKS)('Paxos continues from a global snapshot after %i ticks', (ticks) => {
  const propose = (network: Network, node: NodeId) => network.request(node, { handler: 'propose', payload: node });
  const network = restoredTwice(paxos, ticks, propose);
  for (const node of nodes) propose(network, node);
  network.run(5_000);
  const replies = repliesOf(network);
  expect(replies.length).toBeGreaterThanOrEqual(3);
  expect(nodes).toContain(replies[0].value);
  expect(replies).toEqual(replies.map(() => replies[0]));
});

it('a proposer learns the higher ballot from a rejection, also while a member is down', () => {
  const [n1, n2, n3] = nodes as [NodeId, NodeId, NodeId];
  const promised = { round: 1_000, proposer: 'other' };
  const { definition } = paxos;
  const core = protocol({
    ...definition,
    init: (group) => ({ ...definition.init(group), ...(group.self === n2 && { promised }) }),
  });
  const network: Network = new TestNetwork(core as never, {
    seed: 1,
    nodes: 3,
    options: (self, nodes) => ({ self, nodes }),
  });
  network.crash(n3);
  network.request(n1, { handler: 'propose', payload: 'own' });
  network.run(2_000);
  expect([repliesOf(network), network.state(n1).data.accepted.round]).toEqual([[{ value: 'own' }], 1_001]);
});
