/** How much longer to wait for a large message. Resending it while the first copy is still queued would fill a slow link. */

/** A smaller message is resent at the usual interval. */
export const LARGE_BYTES = 4_096;
/** The assumed speed of a link: 20 Mbit/s with ticks of one millisecond. Backoff adapts to slower links. */
const BYTES_PER_TICK = 2_500;

/** Returns the time that one sender needs for `copies` copies of a message, or 0 if the message is small. */
export function sendingTicks(bytes: number, copies: number): number {
  return bytes < LARGE_BYTES ? 0 : Math.ceil((bytes * copies) / BYTES_PER_TICK);
}
