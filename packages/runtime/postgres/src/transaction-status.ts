/** Finds out without a round trip whether a client is in a transaction. */

import type { EventEmitter } from 'node:events';
import type { PostgresClient } from './options.ts';

interface Internals {
  readonly readyForQuery?: boolean;
  readonly connection?: EventEmitter;
  getTransactionStatus?(): string | null;
}

/** For the versions of `pg` that do not keep the status. */
const observed = new WeakMap<PostgresClient, string | undefined>();

/** Returns the status of the server's last ReadyForQuery message, unless that is unknown or a statement is running. */
export function transactionStatusOf(client: PostgresClient): string | undefined {
  const internals = client as Internals;
  if (internals.getTransactionStatus === undefined && !observed.has(client)) {
    observed.set(client, undefined);
    internals.connection?.prependListener('readyForQuery', ({ status }) => observed.set(client, status));
  }
  return internals.readyForQuery ? (internals.getTransactionStatus?.() ?? observed.get(client)) : undefined;
}
