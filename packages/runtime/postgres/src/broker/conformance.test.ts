import { setTimeout as sleep } from 'node:timers/promises';
import { BROKER_CASES } from '@troupe/test/broker-cases';
import { hasPostgres, type Postgres, startPostgres } from '@troupe/test/postgres';
import pg from 'pg';
import { startProxy } from 'troupe/nats/testing';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { postgresBroker } from './connection.ts';

describe.skipIf(!hasPostgres)('the PostgreSQL broker (needs PostgreSQL)', () => {
  let server: Postgres;
  beforeAll(async () => {
    server = await startPostgres();
  });
  afterAll(() => server[Symbol.asyncDispose]());

  async function administer(statement: string): Promise<void> {
    const client = new pg.Client(server.connectionString);
    await client.connect();
    await client.query(statement).finally(() => client.end());
  }

  // A database cannot be configured to have no tables.
  const cases = BROKER_CASES.filter((each) => each.server?.jetStream !== false);
  for (const [index, { name, server: limits = {}, run }] of cases.entries())
    it(name, async () => {
      const role = `case_${index}`;
      await administer(
        `CREATE ROLE ${role} LOGIN CONNECTION LIMIT ${limits.maxConnections ?? -1}; CREATE SCHEMA AUTHORIZATION ${role}`,
      );
      const { host } = new URL(server.connectionString);
      await using proxy = await startProxy(host);
      await using connections = new AsyncDisposableStack();
      await run({
        client(process) {
          const connectionString = `postgres://${role}@${process === 'remote' ? proxy.url : host}/postgres`;
          const broker = postgresBroker({ client: { connectionString } }, limits.maxPayload);
          return {
            ...broker,
            connect: async (options) => connections.adopt(await broker.connect(options), (open) => open.close()),
          };
        },
        sleep: (milliseconds) => sleep(milliseconds),
        stop: () => server.kill(),
        start: () => server.restart(),
        wipe: () => administer(`DELETE FROM ${role}.troupe_cluster_views`),
        setCut: (isCut) => (isCut ? proxy.cut() : proxy.heal()),
      });
    });
});
