/**
 * One member at a time uses a store. Another process is refused by the volume; within this one a volume goes to whoever opens it
 * last, so that a restarted thread has it at once. So there is a lock beside it, the runtime's own (Web Locks): all threads see
 * it, and it ends with the thread that has it.
 */
import { realpath } from 'node:fs/promises';
import { setTimeout as wait } from 'node:timers/promises';
import * as threads from 'node:worker_threads';
import { TroupeError } from '@troupe/protocol';

/** How long one that is just ending has to let go. @units milliseconds */
const PATIENCE = 1_000;
/** Between two tries. @units milliseconds */
const PAUSE = 10;

/** @returns what lets go of it @throws (rejects) TROUPE_STORAGE_LOCKED while another member in this process has it */
export async function lockStore(path: string): Promise<() => void> {
  // Before Node 24.5 there are none. What was opened first then ends by the second opening, and loses nothing.
  const { locks } = threads as Partial<typeof threads>;
  const { promise: isOver, resolve: letGo } = Promise.withResolvers<void>();
  if (locks === undefined) return letGo;
  // By whatever way it is reached. Where there is none, the opening says so.
  const name = `troupe/store ${await realpath(path).catch(() => path)}`;
  const take = (): Promise<boolean> =>
    new Promise((resolve, reject) => {
      const hold = (lock: unknown): Promise<void> | undefined => {
        resolve(lock !== null);
        return lock === null ? undefined : isOver;
      };
      locks.request(name, { ifAvailable: true }, hold).catch(reject);
    });
  const deadline = performance.now() + PATIENCE;
  // It is asked for again, and never waited for: Node's threads that wait for locks, even those that gave up, wake each other
  // without end, and do nothing else.
  while (!(await take())) {
    if (performance.now() >= deadline) throw inUse(path);
    await wait(PAUSE);
  }
  return letGo;
}

function inUse(path: string): Error {
  return new TroupeError(
    'TROUPE_STORAGE_LOCKED',
    `Expected the store at ${path} for one member alone, got one that another in this process uses. Close the handle or the system that runs it, or use another directory.`,
    { data: { path, process: process.pid } },
  );
}
