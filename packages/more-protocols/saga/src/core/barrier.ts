/**
 * Lets a participant apply each action and each compensation at most once, whatever the order in which they arrive.
 * DTM calls this a subtransaction barrier.
 *
 * A barrier is plain data. Keep it with the data that it protects, such as in the state of a Raft machine, so that both
 * change atomically. The callbacks must be synchronous, and must change nothing if they throw.
 */

/** The latest state of one idempotency key. */
export interface BarrierEntry<Result> {
  /** When the entry last changed. */
  readonly at: number;
  /** The action's result, or `null` once the key has been compensated. */
  readonly applied: { readonly result: Result } | null;
}

/** The idempotency keys that a participant has seen, oldest first. Create one with `new Map()`. */
export type Barrier<Result> = Map<string, BarrierEntry<Result>>;

/**
 * Runs `action` unless its key has been seen before.
 *
 * @param now The current time, for `pruneBarrier`.
 * @returns The result of the first call with this key, or `undefined` if the key has been compensated.
 * @example
 * ```ts
 * const receipt = applyOnce(state.barrier, key, at.time, () => (state.balance -= amount));
 * ```
 */
export function applyOnce<Result>(
  barrier: Barrier<Result>,
  key: string,
  now: number,
  action: () => Result,
): Result | undefined {
  const known = barrier.get(key);
  if (known !== undefined) return known.applied?.result;
  const result = action();
  barrier.set(key, { at: now, applied: { result } });
  return result;
}

/**
 * Runs `undo` with the action's result, if the action was applied and has not been undone. In any case the key is marked
 * as compensated, so an action that arrives later is not applied.
 *
 * @returns Whether `undo` was called.
 */
export function compensateOnce<Result>(
  barrier: Barrier<Result>,
  key: string,
  now: number,
  undo: (result: Result) => void,
): boolean {
  const applied = barrier.get(key)?.applied ?? null;
  if (applied !== null) undo(applied.result);
  // Deleting first moves the key to the end, which keeps the entries sorted by time.
  barrier.delete(key);
  barrier.set(key, { at: now, applied: null });
  return applied !== null;
}

/**
 * Forgets the keys that last changed before a time. A forgotten action can be repeated and can no longer be undone, so
 * keep keys for longer than any saga can stay unfinished, including the time for which it may be parked.
 */
export function pruneBarrier(barrier: Barrier<unknown>, before: number): void {
  for (const [key, { at }] of barrier) {
    if (at >= before) return;
    barrier.delete(key);
  }
}
