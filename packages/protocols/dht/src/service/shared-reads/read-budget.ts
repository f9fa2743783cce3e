/**
 * Keeps a loop of reads from starving its thread. A read from shared memory resolves in a microtask, so such a loop
 * would never let timers or I/O run. All clients of a node share one budget.
 */
import type { BareKernel } from '@troupe/actors/host';

/** For how long reads complete immediately in one turn of the event loop, in milliseconds. */
const TIME_SLICE = 1;
/** Virtual time passes only while something waits, so one read in this many is a message there. */
const VIRTUAL_PERIOD = 4;

export function hasVirtualTime({ host }: Pick<BareKernel, 'host'>): boolean {
  return host.turns.whenDrained === undefined;
}

export class ReadBudget {
  readonly #kernel: Pick<BareKernel, 'host'>;
  readonly #deferred: (() => void)[] = [];
  readonly #renew = (): void => {
    this.#endsAt = Infinity;
    for (const complete of this.#deferred.splice(0)) complete();
  };
  #endsAt = Infinity;
  #reads = 0;

  constructor(kernel: Pick<BareKernel, 'host'>) {
    this.#kernel = kernel;
  }

  /** Returns whether the next read may use shared memory. */
  admits(): boolean {
    return !hasVirtualTime(this.#kernel) || ++this.#reads % VIRTUAL_PERIOD !== 0;
  }

  /** Completes a read now, or in the next turn if the time slice is used up. */
  complete<T>(done: (result: T) => void, result: T, now: number): void {
    if (this.#endsAt === Infinity) {
      this.#endsAt = now + TIME_SLICE;
      this.#kernel.host.turns.later(this.#renew);
    }
    if (now < this.#endsAt) done(result);
    else this.#deferred.push(done.bind(undefined, result));
  }
}
