import { linked, type NodeId, ticks } from '@troupe/protocol';
import { TestNetwork } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { perfectLink } from './perfect-link.ts';
import { totalOrder } from './stacks.ts';

describe('total-order broadcast', () => {
  it.each([
    { who: 'all others', accepting: ['n2', 'n3', 'n4', 'n5'] },
    { who: 'two that do not lead next', accepting: ['n4', 'n5'] },
  ])(
    'delivers a message everywhere that only the crashed leader had received and delivered, accepted by $who',
    ({ accepting }) => {
      const network = new TestNetwork(linked(totalOrder<string>(), perfectLink({ crashStop: true })), {
        seed: 1,
        nodes: 5,
        options: (self, nodes) => ({ self, nodes, periodTicks: ticks(20), retransmitTicks: ticks(50) }),
        faults: { crashLossPerMille: 1_000 },
      });
      const delivered = () => network.log.flatMap(({ kind, node }) => (kind === 'indication' ? [node] : []));
      const leader = network.ids[0] as NodeId;
      network.run(5);
      // The broadcast to the other nodes is lost, the proposal arrives, and the decision is lost in the crash.
      network.connected = (from) => from !== leader;
      network.request(leader, { kind: 'broadcast', message: 'm' });
      network.connected = (from, to) => from !== leader || accepting.includes(to);
      while (delivered().length === 0) network.run(1);
      network.crash(leader);
      expect(delivered()).toEqual([leader]);
      network.run(1_000);
      expect(delivered().sort()).toEqual(network.ids);
    },
  );
});
