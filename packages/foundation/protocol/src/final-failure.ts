const finalFailures = new WeakSet<object>();

/**
 * Marks an error that a core or its machine would throw again after a restart. A group member that gets it stops, and
 * rejects every request with it.
 */
export function markFinal<Failure extends Error>(failure: Failure): Failure {
  finalFailures.add(failure);
  return failure;
}

/** Whether `markFinal` has marked a thrown value. */
export const isFinalFailure = (thrown: unknown): boolean => finalFailures.has(thrown as object);
