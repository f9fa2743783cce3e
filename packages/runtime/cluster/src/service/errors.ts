/** Errors of a system that is part of a cluster. */

import { TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const CLUSTER_ERRORS = {
  TROUPE_CLUSTER_UNREACHABLE:
    'The broker did not accept the connection. Check the servers or connectionString option, and the network.',
  TROUPE_CLUSTER_AUTH:
    'The broker rejected the credentials, the TLS handshake failed, or a credentials file could not be read. Check the credentials, the permissions of the user and the TLS options.',
  TROUPE_CLUSTER_NAME_TAKEN:
    'Another running process of the cluster has this process name. Give each process its own name, or stop the other one first.',
  TROUPE_CLUSTER_MISMATCH:
    'A process of another cluster uses the subjects of this one. Check the subject mappings, imports and exports of the NATS account.',
  TROUPE_CLUSTER_VERSION:
    'The processes of a cluster run incompatible releases of Troupe. Upgrade one release at a time, or stop all processes of one release before you start the other.',
  TROUPE_CLUSTER_FORBIDDEN:
    "The operation is not allowed between processes. Add the actor's definition to the definitions option of its process. Stop and link actors only within a process.",
} as const satisfies Record<`TROUPE_${string}`, string>;

/** Creates a `TroupeError` with one of this package's codes. */
export function clusterError(
  code: keyof typeof CLUSTER_ERRORS,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
): TroupeError {
  return new TroupeError(code, message, { data });
}
