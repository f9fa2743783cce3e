/** The messages between the pool and a thread. */

import type { MessagePort } from 'node:worker_threads';
import type { Milliseconds, WorkBytes } from '@troupe/actors';
import type { RingMemory } from '../ring/index.ts';

/** A task's function, as the pool names it to its threads. */
export interface TaskFunction {
  readonly id: number;
  readonly name: string;
}

export interface ThreadSetup {
  /** A positive integer that no other thread of the pool has had. */
  readonly id: number;
  readonly state: SharedArrayBuffer;
  readonly doorbell: SharedArrayBuffer;
  readonly poolDoorbell: SharedArrayBuffer;
  readonly results: RingMemory;
  /** Carries `TaskDetails` to the thread, and the out-of-band parts of results to the pool. */
  readonly port: MessagePort;
}

export interface ModuleSetup {
  readonly url: string;
  readonly tasks: SharedArrayBuffer;
  readonly announcements: SharedArrayBuffer;
  /** The functions that have been called so far. */
  readonly functions: readonly TaskFunction[];
}

/** A request that travels through piscina. */
export type ThreadRequest = ({ readonly op: 'start' } & ThreadSetup) | ({ readonly op: 'import' } & ModuleSetup);

/** The encoded error, if an import has failed. */
export type ThreadReply = WorkBytes | undefined;

/** The reply to `NEEDS_DETAILS`. */
export interface TaskDetails {
  readonly name: string;
  /** Undefined if the input was in the ring. */
  readonly input: WorkBytes | undefined;
}

/**
 * The types of the frames in a thread's ring of results. A frame's target is the ticket of its task. Its sender is the
 * time that the task waited, and its correlation the time that it ran.
 */
export const RESULT = 1;
/** The payload is the self-contained result or error, as `WorkBytes`. */
export const ENCODED_OUTCOME = 2;
/** The thread has claimed the task, but does not know its function or its input. */
export const NEEDS_DETAILS = 3;

const float = new Float32Array(1);
const bits = new Uint32Array(float.buffer);

/** Converts a duration to a field of a frame's header. */
export function toField(duration: Milliseconds): number {
  float[0] = duration;
  return bits[0]!;
}

export function fromField(field: number): Milliseconds {
  bits[0] = field;
  return float[0]!;
}
