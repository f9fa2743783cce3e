/**
 * Keeps the exit of a node's thread apart from the moment at which a probe attaches. A probe attaches to every thread
 * of the process, and Node.js 24 can crash if one of them is exiting:
 * 1. `NodeWorker.enable` iterates over the list of threads, and calls the session's JavaScript for each.
 * 2. A thread exits. Node.js interrupts that JavaScript to remove the thread from the list.
 * 3. The iteration continues from the freed entry.
 *
 * A message to a thread whose inspector is being destroyed aborts the process too.
 */

const FREE = 0;
/** A probe may be attaching. */
const HELD = 1;
const EXITING = 2;
/** How long an exiting thread waits for a probe to attach, in milliseconds. That usually takes less than one. */
const WAIT_MAX = 1_000;

/** One word of shared memory for each thread. */
export type ExitLatch = Int32Array;

/** The latches of the running nodes of all systems. */
const latches = new Set<ExitLatch>();

export const createLatch = (): ExitLatch => new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

/** Makes probes observe a latch. @returns a function to call when its thread has exited */
export function registerLatch(latch: ExitLatch): () => void {
  latches.add(latch);
  return () => void latches.delete(latch);
}

/** Marks a thread as exiting, once the latch is free. Call it on that thread, or before terminating it. */
export function beginExit(latch: ExitLatch): void {
  while (Atomics.compareExchange(latch, 0, FREE, EXITING) === HELD)
    if (Atomics.wait(latch, 0, HELD, WAIT_MAX) === 'timed-out') return;
}

/** Runs `body` while no further node can begin to exit. It receives whether any node has already begun. */
export function holdExits(body: (isExiting: boolean) => void): void {
  const held = [...latches].filter((latch) => Atomics.compareExchange(latch, 0, FREE, HELD) === FREE);
  try {
    body(held.length < latches.size);
  } finally {
    for (const latch of held) {
      Atomics.store(latch, 0, FREE);
      Atomics.notify(latch, 0);
    }
  }
}
