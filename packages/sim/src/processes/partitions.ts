/** Tracks overlapping partitions. The broker has one at a time, so the newest applies until it ends. */
import type { SimBroker } from '../broker/sim-broker.ts';

export class Partitions {
  private readonly broker: SimBroker;
  private readonly active = new Set<readonly string[]>();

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

  apply(): void {
    this.broker.partition([...this.active].at(-1) ?? []);
  }
}
