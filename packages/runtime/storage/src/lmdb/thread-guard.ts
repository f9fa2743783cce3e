/**
 * A worker thread must not be terminated while it is inside LMDB's addon, nor enter the addon while terminating.
 * Node.js aborts the process if an addon can no longer throw, and an interrupted write transaction never releases its
 * lock.
 *
 * A thread that can be terminated therefore has a guard, and the terminating thread waits for it. Troupe's own threads
 * have one. For other threads, use `ThreadGate` from `@troupe/threads`. The main thread needs none, because it exits
 * only between tasks.
 */

export interface ThreadGuard {
  /** Never returns if the thread is being terminated. */
  enter(): void;
  leave(): void;
}

const GUARD: unique symbol = Symbol.for('troupe.thread-guard') as never;
const NONE: ThreadGuard = { enter: () => {}, leave: () => {} };

export function threadGuard(): ThreadGuard {
  return (globalThis as { [GUARD]?: ThreadGuard })[GUARD] ?? NONE;
}

export function guarded<T>(guard: ThreadGuard, call: () => T): T {
  guard.enter();
  try {
    return call();
  } finally {
    guard.leave();
  }
}

/** Holds the guard until an asynchronous call into the addon settles. */
export async function guardedAsync<T>(guard: ThreadGuard, call: () => Promise<T>): Promise<T> {
  guard.enter();
  try {
    return await call();
  } finally {
    guard.leave();
  }
}
