/**
 * The faults of Troupe that `stack` would find and therefore skips. `troupe sim stack` prints this list. To remove an
 * entry, fix the fault, and delete the entry and the `isKnownFailure` conditions that name it.
 */
const KNOWN_FAILURES: Readonly<Record<string, string>> = {};

/** Returns the faults that a simulation skips. Only `stack` has any. */
export function knownFailuresOf(simulation: string): { readonly id: string; readonly what: string }[] {
  return simulation === 'stack' ? Object.entries(KNOWN_FAILURES).map(([id, what]) => ({ id, what })) : [];
}

/** Returns whether a fault is still on the list. */
export function isKnownFailure(id: string): boolean {
  return id in KNOWN_FAILURES;
}
