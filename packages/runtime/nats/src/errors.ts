/** The error codes that only a cluster on NATS has. */

export const NATS_ERRORS = {
  TROUPE_NATS_SERVER:
    'A test could not start nats-server. Install it, or read the end of its log in the error message.',
} as const satisfies Record<`TROUPE_${string}`, string>;
