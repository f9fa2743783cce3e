/** One direction of a simulated connection. Its packets arrive in order, and wait during a partition. */
import { DELAY } from '../choices/priority-chooser.ts';
import { FaultAct, InternalAct } from '../world/acts.ts';
import type { Network } from './network.ts';

/** The interval at which a packet is sent again during a partition, in ticks. */
export const RETRANSMIT_TICKS = 200;

interface Packet {
  at: number;
  readonly arrive: () => void;
}

export class Wire {
  readonly network: Network;
  private readonly from: string;
  private readonly to: string;
  private readonly packets: Packet[] = [];
  private isCut = false;

  constructor(network: Network, from: string, to: string) {
    this.network = network;
    this.from = from;
    this.to = to;
  }

  /** Sends a packet without making a choice, so it may be called after the last event. */
  send(arrive: () => void, delay = 0): void {
    if (this.isCut) return;
    const { world, partitions } = this.network.environment;
    const at = world.now + 1 + delay + partitions.slownessBetween(this.from, this.to);
    if (this.packets.push({ at, arrive }) === 1) this.deliverAt(at);
  }

  /** Sends a packet with a chosen delay. A fault may stall it, or call `reset` before it arrives. */
  sendUnreliably(arrive: () => void, reset: () => void): void {
    if (this.isCut || this.from === this.to) return this.send(arrive);
    const { environment, limits, faults } = this.network;
    const { world } = environment;
    const route = `${this.from} to ${this.to}`;
    this.send(arrive, world.choose(`${DELAY}${route}`, limits.delayMax + 1));
    const packet = this.packets.at(-1) as Packet;
    const fault = faults.draw(route);
    if (fault === undefined) return;
    const inject = (): void => {
      if (environment.isHealed) return;
      faults.count(fault);
      if (fault === 'connection reset') reset();
      else packet.at += 1 + world.choose('stall', limits.stallMax);
    };
    // The fault is an event of its own, so that the shrinker can remove it.
    world.at(world.now, new FaultAct(`${fault}: ${route}`, undefined, inject));
  }

  /** Drops the packets in flight, and all later ones. */
  cut(): void {
    this.isCut = true;
    this.packets.length = 0;
  }

  private deliverAt(at: number): void {
    this.network.environment.world.at(at, new InternalAct('packet', undefined, () => this.deliver()));
  }

  private deliver(): void {
    const { world } = this.network.environment;
    for (let next = this.packets[0]; next !== undefined; next = this.packets[0]) {
      if (next.at > world.now) return this.deliverAt(next.at);
      if (this.network.separates(this.from, this.to)) return this.deliverAt(world.now + RETRANSMIT_TICKS);
      next.arrive();
      this.packets.shift();
    }
  }
}
