/**
 * Ensures that only one replica in this process uses a store. A volume rejects other processes, but within a process
 * the last opener takes it over, so that a restarted thread need not wait. This adds a Web Lock, which all threads see
 * and which is released when its thread ends.
 */
import { realpath } from 'node:fs/promises';
import { setTimeout as wait } from 'node:timers/promises';
import * as threads from 'node:worker_threads';
import { TroupeError } from '@troupe/protocol';

/** How long to wait for a replica that is stopping. @units milliseconds */
const WAIT_MAX = 1_000;
/** The pause between attempts. @units milliseconds */
const PAUSE = 10;

/**
 * Locks a store, and returns the function that unlocks it.
 *
 * @throws (rejects) TROUPE_STORAGE_LOCKED if another replica in this process holds the lock
 */
export async function lockStore(path: string): Promise<() => void> {
  // Web Locks need Node.js 24.5. Without them, a second opener revokes the first, and no data is lost.
  const { locks } = threads as Partial<typeof threads>;
  const { promise: isOver, resolve: unlock } = Promise.withResolvers<void>();
  if (locks === undefined) return unlock;
  // Resolve symbolic links. A missing path is reported when the volume is opened.
  const name = `troupe/store ${await realpath(path).catch(() => path)}`;
  const take = (): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const hold = (lock: unknown): Promise<void> | undefined => {
        resolve(lock !== null);
        return lock === null ? undefined : isOver;
      };
      locks.request(name, { ifAvailable: true }, hold).catch(reject);
    });
  const deadline = performance.now() + WAIT_MAX;
  // Poll instead of waiting. In Node.js, threads that wait for a lock, even those that gave up, wake each other in a
  // busy loop.
  while (!(await take())) {
    if (performance.now() >= deadline) throw inUse(path);
    await wait(PAUSE);
  }
  return unlock;
}

function inUse(path: string): Error {
  return new TroupeError(
    'TROUPE_STORAGE_LOCKED',
    `The store at ${path} is in use by another member in this process. Close the handle or the system that runs it, or use another directory.`,
    { data: { path, process: process.pid } },
  );
}
