import type { Context, System } from '@troupe/actors';

/** What a member's storage needs from its node to read and write large states. */
export interface StorageHost {
  /** Resolves after the thread has done other work. */
  nextTurn(): Promise<void>;
}

/** Returns the host of a member's storage. Without an owner, work is not interrupted. */
export function storageHost(owner: Context | System | undefined): StorageHost {
  if (owner === undefined) return { nextTurn: async () => {} };
  const { host } = 'cell' in owner ? owner.cell.kernel : owner.kernel;
  return { nextTurn: () => new Promise((resolve) => host.turns.later(resolve)) };
}

/** Runs a generator to its end, with one step in each turn. */
export async function stepByStep<T>(host: StorageHost, work: Generator<void, T, void>): Promise<T> {
  for (; ; await host.nextTurn()) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}
