/**
 * A postmark is the logical timestamp on a message in a system with a clock or tracing. It also identifies the message,
 * because no two events on a node have the same Lamport time.
 *
 * Between nodes it travels in the frame's `extra` field, so payloads are validated, listed and replayed in the same way
 * with or without it.
 */

import { Held, type Postmark } from '../mailbox/held.ts';
import type { Times } from './system-clock.ts';

/**
 * Encodes a postmark as a frame's `extra` field: the Lamport time alone, or all times, or `[lamport, times, extra]` if
 * the frame already had an `extra` value.
 */
export function besidePayload(lamport: number, times: Times, extra: unknown): unknown {
  if (extra !== undefined) return [lamport, times, extra];
  return times.length === 0 ? lamport : times;
}

/** Returns the original `extra` value of a frame that has a postmark. */
export const besideMark = (extra: unknown): unknown =>
  Array.isArray(extra) && Array.isArray(extra[1]) ? extra[2] : undefined;

/** A queued tell that is its own postmark. It holds no host memory. */
export class MarkedTell extends Held implements Postmark {
  readonly node: number;
  readonly lamport: number;
  readonly times: Times;

  constructor(origin: Held['origin'], isFromElsewhere: boolean, node: number, lamport: number, times: Times) {
    super(origin, isFromElsewhere);
    this.node = node;
    this.lamport = lamport;
    this.times = times;
  }

  get postmark(): Postmark {
    return this;
  }
}
