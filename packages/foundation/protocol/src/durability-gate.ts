/**
 * Holds back sends until the persist that they depend on is durable. The gate is plain data, so both drivers and
 * operators can keep one in their state.
 */
import { assert } from './assert.ts';
import { TroupeError } from './error.ts';

/** @internal */
export type Label = string | number;

/**
 * The maximum number of sends that can wait for persists. Exceeding it stops the node with `TROUPE_CORE_OVERLOADED`.
 */
export const WAITING_SENDS_MAX = 65_536;

/**
 * The maximum number of distinct persists that have failed and not been retried. Exceeding it means that the core never
 * retries. The limit is high because a full disk fails a few persists in every instance of a `keyed` core at once.
 */
export const FAILED_PERSISTS_MAX = 262_144;

/** @internal */
export interface DurabilityGate<Item> {
  /** The labels of the persists in flight, oldest first. If a label repeats, sends wait for its latest persist. */
  readonly pending: Label[];
  /** The number of persists in flight for each label. */
  readonly recurring: Map<Label, number>;
  /** The items waiting for each label, in arrival order. */
  readonly held: Map<Label, Item[]>;
  /** The total number of waiting items. */
  waiting: number;
  /** The labels whose latest persist failed. Sends that depend on them are dropped. */
  readonly failed: Set<Label>;
}

export function createGate<Item>(): DurabilityGate<Item> {
  return { pending: [], recurring: new Map(), held: new Map(), waiting: 0, failed: new Set() };
}

export function persistStarted<Item>(gate: DurabilityGate<Item>, label: Label): void {
  gate.failed.delete(label);
  gate.pending.push(label);
  gate.recurring.set(label, (gate.recurring.get(label) ?? 0) + 1);
}

/**
 * Decides what happens to an item that depends on the persist `after`. The item is held if the persist is in flight,
 * dropped if it failed, and free to send otherwise.
 *
 * @throws TROUPE_CORE_OVERLOADED if more than `WAITING_SENDS_MAX` items would be waiting.
 */
export function passGate<Item>(gate: DurabilityGate<Item>, after: Label, item: Item): 'held' | 'dropped' | 'free' {
  if (gate.recurring.has(after)) {
    const held = gate.held.get(after);
    if (held === undefined) gate.held.set(after, [item]);
    else held.push(item);
    if (++gate.waiting > WAITING_SENDS_MAX) {
      throw new TroupeError(
        'TROUPE_CORE_OVERLOADED',
        `More than ${WAITING_SENDS_MAX} sends are waiting for a persist. Check whether the disk is slow or stalled.`,
      );
    }
    return 'held';
  }
  return gate.failed.has(after) ? 'dropped' : 'free';
}

/**
 * Records that the oldest persist succeeded or failed. Returns the items that were waiting for it, for the caller to
 * send or drop. Returns none if a later persist with the same label is still in flight.
 */
export function persistEnded<Item>(gate: DurabilityGate<Item>, label: Label, durable: boolean): Item[] {
  const oldest = gate.pending.shift();
  assert(oldest === label, 'persists to complete in the order in which they were emitted', {
    expected: oldest,
    got: label,
  });
  const left = (gate.recurring.get(label) ?? 0) - 1;
  if (left > 0) {
    gate.recurring.set(label, left);
    return [];
  }
  gate.recurring.delete(label);
  if (!durable) {
    gate.failed.add(label);
    assert(gate.failed.size <= FAILED_PERSISTS_MAX, 'the core to retry failed persists or stop');
  }
  const released = gate.held.get(label);
  if (released === undefined) return [];
  gate.held.delete(label);
  gate.waiting -= released.length;
  return released;
}
