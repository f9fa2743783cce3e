/**
 * On macOS, LMDB's locks are System V semaphores, of which a process may hold ten (`kern.sysv.semume`). One more
 * transaction fails with EINVAL. All threads of a process therefore share fewer slots than that for their write
 * transactions. A slot is a Web Lock, which is released when its thread exits.
 */

import { setTimeout as wait } from 'node:timers/promises';
import * as threads from 'node:worker_threads';

/** The remaining semaphores are for readers, which hold one only while they register. */
const SLOTS = 6;
/** @units milliseconds */
const PAUSE = 2;

/** Whether write transactions must wait for a slot. Bun has no Web Locks. */
export const needsWriterSlot = (): boolean => process.platform === 'darwin' && 'locks' in threads;

/** Runs `work`, which holds LMDB's writer lock, and keeps a slot until it has settled. */
export async function inWriterSlot<T>(work: () => T | Promise<T>): Promise<T> {
  if (!needsWriterSlot()) return await work();
  // Poll, for the same reason as `lockPath`.
  for (; ; await wait(PAUSE))
    for (let slot = 0; slot < SLOTS; slot++) {
      const done = await threads.locks.request(`troupe/writer ${slot}`, { ifAvailable: true }, async (lock) =>
        lock === null ? undefined : { result: await work() },
      );
      if (done !== undefined) return done.result;
    }
}
