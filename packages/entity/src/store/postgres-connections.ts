/** The connections of the PostgreSQL store. Each new one is set up, and its server's settings are checked. */

import type { Logger } from '@troupe/actors';
import type { Pool, PoolClient } from 'pg';
import { available, storeError } from './errors.ts';

const TIMEOUT = 5_000;
const POOL_DEFAULTS = { max: 4, connectionTimeoutMillis: TIMEOUT, query_timeout: TIMEOUT };

/**
 * A pooler rejects `statement_timeout` as a startup parameter, and would pass a session's setting on to other clients. It
 * reports a process id of its own, so $1 limits the setting to direct connections.
 */
const SET_UP = `SELECT current_setting('fsync') AS fsync, current_setting('synchronous_commit') AS synchronous_commit,
  (SELECT set_config(name, '${TIMEOUT}', false) FROM pg_settings
    WHERE name = 'statement_timeout' AND source <> 'client' AND pg_backend_pid() = $1)`;

const UNSAFE_SETTINGS = {
  fsync:
    'PostgreSQL runs with fsync=off, so a crash of its machine can lose acknowledged changes of entities. Set fsync=on.',
  synchronous_commit:
    'PostgreSQL runs with synchronous_commit=off, which would lose acknowledged changes in a crash. The entity store turns it on for its own writes.',
} as const;

export class Connections {
  private readonly pool: Pool;
  private readonly log: Logger;
  private readonly setsTimeout: boolean;
  private readonly ready = new WeakSet<PoolClient>();
  /** The settings that were off on the latest connection, and have been reported. */
  private readonly reported = new Set<string>();

  /** @param options Passed to `pg.Pool`. @throws TROUPE_ENTITY_STORE_CLIENT_MISSING */
  static async open(options: object, log: Logger): Promise<Connections> {
    const pg = await import('pg').catch((cause: unknown) => {
      const message = 'Cannot load the pg package. Run npm install pg.';
      throw storeError('TROUPE_ENTITY_STORE_CLIENT_MISSING', message, {}, cause);
    });
    return new Connections(
      new pg.default.Pool({ ...POOL_DEFAULTS, ...options }),
      log,
      !('statement_timeout' in options),
    );
  }

  private constructor(pool: Pool, log: Logger, setsTimeout: boolean) {
    this.pool = pool;
    this.log = log;
    this.setsTimeout = setsTimeout;
    // A connection that breaks fails its query and is replaced. Without listeners, its error would end the process.
    pool.on('error', () => {});
    pool.on('connect', (client) => client.on('error', () => {}));
  }

  /** @throws (rejects) TROUPE_ENTITY_STORE_UNAVAILABLE */
  query<Row>(text: string, ...values: unknown[]): Promise<Row[]> {
    return available('PostgreSQL', async () => {
      const client = await this.pool.connect();
      let isBroken = true;
      try {
        if (!this.ready.has(client)) await this.setUp(client);
        const { rows } = await client.query({ text, values });
        isBroken = false;
        return rows as Row[];
      } finally {
        client.release(isBroken);
      }
    });
  }

  close(): Promise<void> {
    return this.pool.end();
  }

  private async setUp(client: PoolClient): Promise<void> {
    const { processID = null } = client as { readonly processID?: number };
    const [settings] = (await client.query(SET_UP, [this.setsTimeout ? processID : null])).rows;
    for (const [setting, message] of Object.entries(UNSAFE_SETTINGS)) {
      if (settings[setting] !== 'off') this.reported.delete(setting);
      else if (!this.reported.has(setting)) {
        this.reported.add(setting);
        this.log.warn({ setting }, message);
      }
    }
    this.ready.add(client);
  }
}
