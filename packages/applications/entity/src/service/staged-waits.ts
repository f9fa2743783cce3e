/** Holds calls to the runs of one workflow behind the staged messages that were committed before them. */

import type { BareKernel } from '@troupe/actors/host';
import { nextPause } from '@troupe/protocol/internal';
import type { Staging } from '../store/postgres-staging.ts';
import { Progress, within } from '../waiting.ts';

const PAUSE = { min: 4, max: 250 } as const;

interface Wait extends PromiseWithResolvers<boolean> {
  readonly key: string | undefined;
  readonly deadline: number;
  /** The last position that it must follow. */
  last?: number;
}

/** All waits share one query, and those for one key end in the order in which they began. */
export class StagedWaits {
  private readonly kernel: BareKernel;
  private readonly find: (keys: readonly (string | undefined)[]) => ReturnType<Staging['spans']>;
  private readonly onFound: () => void;
  private readonly waits = new Set<Wait>();
  private readonly arrivals = new Progress();

  constructor(kernel: BareKernel, find: StagedWaits['find'], onFound: () => void) {
    this.kernel = kernel;
    this.find = find;
    this.onFound = onFound;
  }

  add(key: string | undefined, timeout: number): Promise<boolean> {
    const wait = { key, deadline: this.kernel.timers.now() + timeout, ...Promise.withResolvers<boolean>() };
    this.arrivals.notify();
    if (this.waits.add(wait).size === 1) void this.run();
    return wait.promise;
  }

  private async run(): Promise<void> {
    for (let pause = 0; ; pause = nextPause(PAUSE, pause)) {
      const [waits, arrival] = [[...this.waits], this.arrivals.next()];
      try {
        const spans = await this.find(waits.map(({ key }) => key));
        for (const [index, wait] of waits.entries()) {
          const [first, last] = spans[index] as (typeof spans)[number];
          if (wait.last === undefined && first <= last) this.onFound();
          const isClear = first > (wait.last ??= last);
          if (!isClear && this.kernel.timers.now() < wait.deadline) continue;
          this.waits.delete(wait);
          wait.resolve(isClear);
        }
      } catch (error) {
        for (const wait of waits) if (this.waits.delete(wait)) wait.reject(error);
      }
      if (this.waits.size === 0) return;
      await within(this.kernel, pause, arrival);
    }
  }
}
