/** Known mistakes in cluster transports and membership, which the simulation must find. */
import type { Association, Packet } from '@troupe/cluster';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { ClusterObserved } from './cluster.ts';
import { type Process, process } from './process.ts';

type Bug = InjectedBug<Process, ClusterObserved>;

export const bugs: readonly Bug[] = [
  bug('cluster-2', 'views are appended without compare-and-set, so two sides evict each other', {
    event(event, { log }) {
      if (event.kind !== 'message' || event.message.kind !== 'request' || !event.message.proposal) return event;
      const proposal = { ...event.message.proposal, position: log.position };
      return { ...event, message: { ...event.message, proposal } };
    },
  }),
  bug('cluster-3', 'heartbeats missed during a broker outage count toward eviction', {
    after(_, { membership }) {
      for (const contact of membership?.contacts.values() ?? []) contact.missedTicks = contact.silentTicks;
    },
  }),
  bug('cluster-4', 'a restarted process takes the member with its name for itself', {
    event(event, { membership }) {
      if (event.kind !== 'message' || event.message.kind !== 'result' || !membership) return event;
      const { position, view } = event.message.last;
      const members = view.members.map((each) => (each.process === membership.self.process ? membership.self : each));
      return { ...event, message: { ...event.message, last: { position, view: { ...view, members } } } };
    },
  }),
  packetBug('cluster-12', 'the broker is trusted not to lose or reorder packets', (packet, { session }) => ({
    ...packet,
    sequence: Math.min(packet.sequence, session.received + 1),
  })),
  packetBug('cluster-13', 'a session continues after the peer has reset it', (packet, association) => {
    association.peerEpoch = Math.max(association.peerEpoch, packet.epoch);
    return packet;
  }),
  packetBug('cluster-14', 'credit is granted on receipt, before the consumer has read', (packet, { session }) => {
    session.granted += packet.segment?.bytes.length ?? 0;
    return packet;
  }),
];

function bug(id: string, what: string, mutation: Mutation<Process>): Bug {
  return { id, what, inject: (simulation) => ({ ...simulation, core: mutate(process, mutation) }) };
}

function packetBug(id: string, what: string, change: (packet: Packet, association: Association) => Packet): Bug {
  return bug(id, what, {
    event(event, { links }) {
      if (event.kind !== 'message' || event.message.kind !== 'packet') return event;
      const link = links.get(event.message.from);
      if (link === undefined) return event;
      return { ...event, message: { ...event.message, packet: change(event.message.packet, link.association) } };
    },
  });
}
