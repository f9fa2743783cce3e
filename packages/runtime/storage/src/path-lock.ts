/**
 * Excludes other users of a store within this process. A volume rejects other processes, but within a process the last
 * opener takes it over, so that a restarted thread need not wait. This adds a Web Lock, which all threads see and which
 * is released when its thread exits.
 */

import { realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout as wait } from 'node:timers/promises';
import * as threads from 'node:worker_threads';
import { storeInUse } from './volume-errors.ts';

/** How long to wait for a holder that is stopping. @units milliseconds */
const LOCK_WAIT_MAX = 1_000;
/** The pause between attempts. @units milliseconds */
const PAUSE = 10;

/** Implements `Disk.lock` for the real disk. */
export async function lockPath(path: string): Promise<() => void> {
  // Bun has no Web Locks. Without them, a second opener revokes the first, and no data is lost.
  const { locks } = threads as Partial<typeof threads>;
  const { promise: released, resolve: unlock } = Promise.withResolvers<void>();
  if (locks === undefined) return unlock;
  const name = `troupe/store ${await canonical(resolve(path))}`;
  const tryLock = (): Promise<boolean> =>
    new Promise((settle, reject) => {
      const hold = (lock: unknown): Promise<void> | undefined => {
        settle(lock !== null);
        return lock === null ? undefined : released;
      };
      locks.request(name, { ifAvailable: true }, hold).catch(reject);
    });
  const deadline = performance.now() + LOCK_WAIT_MAX;
  // Poll instead of waiting. In Node.js, threads that wait for a lock, even those that gave up, wake each other in a
  // busy loop.
  while (!(await tryLock())) {
    if (performance.now() >= deadline) throw storeInUse(path, process.pid);
    await wait(PAUSE);
  }
  return unlock;
}

/** Resolves symbolic links, so that a path has the same lock before and after it is created. */
async function canonical(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch {
    return path === dirname(path) ? path : join(await canonical(dirname(path)), basename(path));
  }
}
