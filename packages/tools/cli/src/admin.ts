/** What `troupe backup`, `troupe compare` and `troupe members` share: joining the cluster, and reporting errors. */

import { randomBytes } from 'node:crypto';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import type { AdminClient } from '@troupe/service-kit';
import { UsageError } from './command.ts';
import { CONNECTION_FLAGS, type ConnectionValues, connectionOf } from './connection.ts';

/** The flags of a command that applies to several services. */
export const SERVICE_FLAGS = {
  ...CONNECTION_FLAGS,
  service: { type: 'string', multiple: true },
  timeout: { type: 'string' },
} as const;

/** Joins the cluster as a short-lived process, runs `work` and returns its exit code. */
export async function asAdministrator(
  command: string,
  values: ConnectionValues & { readonly json: boolean },
  work: (client: AdminClient) => Promise<number>,
): Promise<number> {
  const access = connectionOf(command, values);
  const [{ createSystem }, kit] = await Promise.all([import('@troupe/threads'), import('@troupe/service-kit')]);
  try {
    // Joining under a mistyped name would create a new cluster.
    const { processes } = await access.status().catch((error: unknown) => {
      throw isTroupeError(error, 'TROUPE_OPTION_INVALID') ? new UsageError(command, error.message) : error;
    });
    if (processes.length === 0)
      throw new TroupeError('TROUPE_SERVICE_NOT_RUNNING', `No process of the cluster '${access.name}' is running.`);
    const cluster = await access.option(`troupe-${command}-${randomBytes(4).toString('hex')}`);
    await using system = await createSystem({ nodes: 'inline', cluster, logLevel: 'error', handleSigterm: false });
    return await work(await kit.AdminClient.connect(system));
  } catch (error) {
    if (values.json || !isTroupeError(error)) throw error;
    process.stderr.write(`${error.code}: ${error.message}\n`);
    return 1;
  }
}
