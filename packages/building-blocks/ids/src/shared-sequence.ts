/**
 * Keeps the ids of a fixed machine number unique among the threads of a process. A generator at the top level of a module
 * exists once in every thread that imports the module, and all of them have the same number.
 *
 * Shared memory holds the last millisecond and sequence number that any thread has used with that number.
 */
import { getEnvironmentData, setEnvironmentData, threadId } from 'node:worker_threads';

const NAME = 'troupe.snowflake.1';
/** Numbers that share a slot only skip some sequence numbers. */
const SLOTS = 1_024;
const SEQUENCE_BITS = 20n;
const SEQUENCE_MAX = (1n << SEQUENCE_BITS) - 1n;
/** A claim this far ahead comes from another clock, and waiting for it would not end. */
const AHEAD_MAX = 1_000n << SEQUENCE_BITS;
const SEVERAL = -1;

// Worker threads inherit the memory if this module is loaded before they start.
const memory = (getEnvironmentData(NAME) as SharedArrayBuffer | undefined) ?? new SharedArrayBuffer(SLOTS * 12);
setEnvironmentData(NAME, memory);
const claims = new BigInt64Array(memory, 0, SLOTS);
/** For each slot: 0, the id of the only thread that has used it plus 1, or `SEVERAL`. */
const users = new Int32Array(memory, SLOTS * 8, SLOTS);

/** Returns false if another thread may have used this millisecond and sequence number, or a later one. */
export function claim(machine: number, now: number, sequence: bigint): boolean {
  const slot = machine % SLOTS;
  const user = Atomics.compareExchange(users, slot, 0, threadId + 1);
  if (user > 0 && user !== threadId + 1) Atomics.store(users, slot, SEVERAL);
  const own = (BigInt(Math.floor(now)) << SEQUENCE_BITS) | (sequence < SEQUENCE_MAX ? sequence : SEQUENCE_MAX);
  for (;;) {
    const last = Atomics.load(claims, slot);
    if (own <= last && last - own < AHEAD_MAX && Atomics.load(users, slot) === SEVERAL) return false;
    if (Atomics.compareExchange(claims, slot, last, own) === last) return true;
  }
}
