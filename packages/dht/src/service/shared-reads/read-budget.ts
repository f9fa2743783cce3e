/**
 * Keeps a loop of reads from starving its thread. A read from shared memory resolves in a microtask, so such a loop
 * would never let timers or I/O run. Reads beyond the budget are sent as messages, which wait for the event loop.
 */
import type { BareKernel } from '@troupe/actors/host';

/** For how long all clients of a node may read from shared memory in one turn of the event loop, in milliseconds. */
const TIME_SLICE = 4;
/** Virtual time does not advance during a turn. One read in this many is a message there. */
const VIRTUAL_PERIOD = 4;

export function hasVirtualTime({ host }: Pick<BareKernel, 'host'>): boolean {
  return host.turns.whenDrained === undefined;
}

export class ReadBudget {
  readonly #kernel: Pick<BareKernel, 'host'>;
  readonly #renew = (): void => {
    this.#endsAt = Infinity;
  };
  #endsAt = Infinity;
  #reads = 0;

  constructor(kernel: Pick<BareKernel, 'host'>) {
    this.#kernel = kernel;
  }

  /** Returns whether one more read may use shared memory. */
  take(now: number): boolean {
    if (hasVirtualTime(this.#kernel)) return ++this.#reads % VIRTUAL_PERIOD !== 0;
    if (this.#endsAt === Infinity) {
      this.#endsAt = now + TIME_SLICE;
      this.#kernel.host.turns.later(this.#renew);
    }
    return now < this.#endsAt;
  }
}
