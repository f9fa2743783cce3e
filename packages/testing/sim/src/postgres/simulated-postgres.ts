/** A PostgreSQL server as a simulated process. Its kills, pauses, clock and connections are those of any process. */
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:net';
import { currentProcess } from '@troupe/actors/host';
import { checkNames, demand } from '../definition.ts';
import { simError } from '../errors.ts';
import { countIn } from '../evidence.ts';
import { isCount } from '../is-count.ts';
import type { Incarnation } from '../processes/incarnation.ts';
import type { ProcessMain } from '../processes/process-simulation.ts';
import { Engine } from './engine.ts';
import { Server } from './server.ts';

/** Keep-alive ends the transaction of a client that has lost power, which would hold up all others. */
const SOCKET_OPTIONS = { allowHalfOpen: true, keepAlive: true, keepAliveInitialDelay: 2_000 };
const CAVEAT =
  'Database concurrency was only partly explored. These cannot be found: races within one statement or after the first write of a transaction, write skew under REPEATABLE READ, serialization failures, row deadlocks, lost commits, and NOWAIT, SKIP LOCKED or timeouts on a locked row.';

/** Options of `simulatedPostgres`. */
export interface SimulatedPostgresOptions {
  /**
   * The TCP port.
   *
   * @default 5432
   */
  readonly port?: number;
  /** PGlite's extensions, such as `{ citext }` from `@electric-sql/pglite/contrib/citext`. The schema must create them. */
  readonly extensions?: Readonly<Record<string, object>>;
}

/**
 * Creates the `main` of a process that serves PostgreSQL to unchanged drivers. Each run starts from the schema, and
 * committed data survives restarts. It needs the package `@electric-sql/pglite`. Call it once, before the runs.
 *
 * @param schema SQL statements that create the tables and their first rows.
 * @throws (rejects) TROUPE_SIM_DEFINITION if PGlite is not installed, or the schema or an option is invalid.
 * @example
 * ```ts
 * const db = await simulatedPostgres('CREATE TABLE orders (id text PRIMARY KEY)');
 * // The application connects to postgres://app@db/app.
 * export default defineProcessSimulation({ name: 'orders', processes: { db, api }, run });
 * ```
 */
export async function simulatedPostgres(
  schema = '',
  options: SimulatedPostgresOptions = {},
): Promise<ProcessMain<void, unknown>> {
  demand(typeof schema === 'string', 'the schema of simulatedPostgres to be a string of SQL', schema);
  checkNames('the options of simulatedPostgres', options, { port: true, extensions: true });
  const { port = 5432, extensions = {} } = options;
  demand(isCount(port, 65_535) && port > 0, 'the port of simulatedPostgres to be an integer from 1 to 65535', port);
  demand(currentProcess() === undefined, 'simulatedPostgres to be called before the run', 'a call in a process');
  const engine = await Engine.start(schema, extensions);
  /** The name of the process that serves the database in each run. */
  const owners = new WeakMap<object, string>();
  let lastPid = 0;

  return ({ name }) => {
    const { environment } = currentProcess() as Incarnation;
    const owner = owners.get(environment);
    if (owner === undefined) {
      owners.set(environment, name);
      environment.databases.add(name);
      engine.reset(randomBytes(32));
      lastPid = 0;
      countIn(environment.evidence.caveats, CAVEAT);
    } else if (owner !== name) {
      const text = `Processes '${owner}' and '${name}' share one database. Call simulatedPostgres once for each.`;
      return environment.loop.fail(simError('TROUPE_SIM_DEFINITION', text));
    }
    const server = new Server(engine, environment);
    createServer(SOCKET_OPTIONS, (socket) => server.connect(socket, ++lastPid)).listen(port);
  };
}
