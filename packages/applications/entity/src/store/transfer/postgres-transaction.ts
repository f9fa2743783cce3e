/** A transaction that reads or writes a whole store. It keeps one connection, and outlasts the usual timeouts. */

import { type Connections, queryOn } from '@troupe/postgres/internal';
import { available } from '../errors.ts';
import type { Query } from '../postgres-tables.ts';

/** The limit for one statement, in milliseconds. It detects a server that has stopped answering. */
const TIMEOUT = 600_000;
const END_TIMEOUT = 5_000;

export interface Transaction extends AsyncDisposable {
  readonly query: Query;
  commit(): Promise<void>;
}

/** Disposing of the transaction rolls it back, unless it has committed. */
export async function begin(connections: Connections, mode: string): Promise<Transaction> {
  const { client, release } = await available('PostgreSQL', () => connections.take());
  let previous: Promise<unknown> = Promise.resolve();
  let inFlight = 0;
  let isEnded = false;
  const query: Query = <Row>(text: string, ...values: unknown[]) => {
    const run = (): Promise<Row[]> =>
      isEnded ? Promise.reject(new Error('It was closed.')) : queryOn<Row>(client, text, values, TIMEOUT);
    inFlight++;
    const result = available('PostgreSQL', () => previous.then(run)).finally(() => inFlight--);
    previous = result.catch(() => {});
    return result;
  };
  const dispose = async (): Promise<void> => {
    if (isEnded) return;
    isEnded = true;
    // The connection is kept if possible, because its session may be the one that shows that this system is running.
    const mustClose =
      inFlight > 0 ||
      (await queryOn(client, 'ROLLBACK', [], END_TIMEOUT).then(
        () => false,
        () => true,
      ));
    release(mustClose);
  };
  try {
    const unlimited = ['statement_timeout', 'lock_timeout', 'idle_in_transaction_session_timeout'];
    await query(`BEGIN ${mode}; ${unlimited.map((name) => `SET LOCAL ${name} = 0;`).join(' ')} SET LOCAL jit = off`);
  } catch (error) {
    await dispose();
    throw error;
  }
  return { query, commit: async () => void (await query('COMMIT')), [Symbol.asyncDispose]: dispose };
}
