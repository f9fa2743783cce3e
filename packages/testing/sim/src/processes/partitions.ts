/** Tracks partitions and slow links for the broker and for sockets. Of overlapping partitions, the newest applies. */
import type { SimBroker } from '../broker/sim-broker.ts';

export class Partitions {
  private readonly broker: SimBroker;
  private readonly active = new Set<readonly string[]>();
  private readonly cutOff = new Set<string>();
  private readonly slowness = new Map<string, number>();

  constructor(broker: SimBroker) {
    this.broker = broker;
  }

  /** Lets the processes reach only each other. Returns the function that ends the partition. */
  begin(processes: readonly string[]): () => void {
    const side = [...processes];
    this.active.add(side);
    this.apply();
    return () => {
      this.active.delete(side);
      this.apply();
    };
  }

  /** Cuts a process off from everything except the clients. Returns the function that reconnects it. */
  cut(process: string): () => void {
    this.cutOff.add(process);
    this.broker.cut(process);
    return () => {
      this.cutOff.delete(process);
      this.broker.heal(process);
    };
  }

  /** Adds `ticks` to the latency of a process. 0 restores full speed. */
  slow(process: string, ticks: number): void {
    this.slowness.set(process, ticks);
    this.broker.slow(process, ticks);
  }

  separates(from: string, to: string): boolean {
    const side = [...this.active].at(-1) ?? [];
    return this.cutOff.has(from) || this.cutOff.has(to) || side.includes(from) !== side.includes(to);
  }

  slownessBetween(from: string, to: string): number {
    return from === to ? 0 : (this.slowness.get(from) ?? 0) + (this.slowness.get(to) ?? 0);
  }

  apply(): void {
    this.broker.partition([...this.active].at(-1) ?? []);
  }
}
