/** Writes a thread's compile cache to disk. Node.js does that only on a normal exit, and nodes are terminated. */

import { setTimeout } from 'node:timers';

/** The delay of a write, in milliseconds. It keeps the write out of the way of a node's first messages. */
const DELAY = 250;

let isScheduled = false;

/** Writes the modules that this thread has compiled since the last call. */
export function flushCompileCache(): void {
  isScheduled = false;
  process.getBuiltinModule('node:module').flushCompileCache?.();
}

/** Calls `flushCompileCache` shortly. */
export function flushCompileCacheSoon(): void {
  if (!isScheduled) setTimeout(flushCompileCache, DELAY).unref();
  isScheduled = true;
}
