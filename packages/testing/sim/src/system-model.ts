/**
 * The standard timing models for distributed systems.
 *
 * A timing assumption covers both links and process speed. While delays are bounded, there are no pauses, slow nodes or
 * partitions. Process failures (crashes, omissions, Byzantine behavior, disk faults) are limited in number but not in
 * time, so they can also occur after the global stabilization time. Clock drift and jumps are independent of the model.
 *
 * @paper Dwork, Lynch, Stockmeyer: Consensus in the presence of partial synchrony; Cachin, Guerraoui, Rodrigues, ch. 2
 */
import { assertOption, type Ticks } from '@troupe/protocol';

/** The timing assumptions of a simulation. See `asynchronous`, `partiallySynchronous` and `synchronous`. */
export type SystemModel =
  /** Delays are unbounded. A message that is not lost arrives eventually. */
  | { readonly kind: 'asynchronous' }
  /** Asynchronous until the global stabilization time `gst`. After that, every message arrives within `delta`. */
  | { readonly kind: 'partially-synchronous'; readonly gst: Ticks; readonly delta: Ticks }
  /** Every message arrives within `delta`. */
  | { readonly kind: 'synchronous'; readonly delta: Ticks };

/** The default system model, in which message delays are unbounded. */
export const asynchronous: SystemModel = { kind: 'asynchronous' };

/**
 * Returns a system model that is asynchronous until `gst` and synchronous afterward.
 *
 * @param gst The global stabilization time, in ticks.
 * @param delta The maximum message delay after `gst`, in ticks.
 * @throws TROUPE_CORE_OPTIONS unless `gst` is a non-negative integer and `delta` is a positive integer.
 */
export function partiallySynchronous(gst: number, delta: number): SystemModel {
  assertOption(Number.isSafeInteger(gst) && gst >= 0, 'gst to be a non-negative integer', gst);
  assertOption(Number.isSafeInteger(delta) && delta >= 1, 'delta to be a positive integer', delta);
  return { kind: 'partially-synchronous', gst: gst as Ticks, delta: delta as Ticks };
}

/**
 * Returns a system model in which every message arrives within `delta` ticks.
 *
 * @throws TROUPE_CORE_OPTIONS unless `delta` is a positive integer.
 */
export function synchronous(delta: number): SystemModel {
  assertOption(Number.isSafeInteger(delta) && delta >= 1, 'delta to be a positive integer', delta);
  return { kind: 'synchronous', delta: delta as Ticks };
}
