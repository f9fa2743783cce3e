/** The size of the segments into which a process splits its messages. All its threads share the number. */

import type { BrokerInfo } from '@troupe/actors';
import { HEADER_BYTES_MAX } from '../wire/packet.ts';

/** Twice the size of a batch, so that only large messages are fragmented. */
const SEGMENT_BYTES_MAX = 128 * 1024;

export function createSegmentSize(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4)).fill(SEGMENT_BYTES_MAX);
}

/** Lowers the size to fit a server. It never grows again, because another thread may still use that server. */
export function fitSegmentSize(size: Int32Array, { maxPayload }: BrokerInfo): void {
  const fitting = Math.max(1, maxPayload - HEADER_BYTES_MAX);
  for (let known = Atomics.load(size, 0); known > fitting;) known = Atomics.compareExchange(size, 0, known, fitting);
}
