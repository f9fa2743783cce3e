/** The source of this package's entries in the error reference. */

/** The error codes of `@troupe/snapshot`, each with its meaning and remedy. */
export const SNAPSHOT_ERRORS = {
  TROUPE_SNAPSHOT_BYTES:
    'The bytes are not a readable snapshot. They are truncated, corrupt, not a snapshot, or of another version or kind, as `data.what` indicates. Use an intact copy, or take a new snapshot.',
} as const satisfies Record<`TROUPE_${string}`, string>;
