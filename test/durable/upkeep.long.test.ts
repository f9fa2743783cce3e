/** The check, the sweep and prefixes on a real PostgreSQL, with a worker thread. */
import { createSystem } from 'troupe';
import { preflight, start } from 'troupe/durable';
import { expect, it } from 'vitest';
import { collect } from '../entity/fixtures/kit.ts';
import { hasPostgres, startPostgres } from '../entity/postgres.fixture.ts';
import { Profile as First, Order } from './fixtures/first.ts';
import { Profile } from './fixtures/third.ts';

const options = { nodes: 1, logLevel: 'fatal', handleSigterm: false, askTimeout: 60_000 } as const;

it.skipIf(!hasPostgres)(
  'checks a running store, and then sweeps it (needs postgres)',
  { timeout: 120_000 },
  async () => {
    await using server = await startPostgres();
    const storage = { postgres: { connectionString: server.connectionString, query_timeout: 60_000 } };
    const definitions = { entities: [Profile], workflows: [Order] };
    await using system = await createSystem(options);
    const first = await start(system, { ...definitions, entities: [First], storage });
    for (const key of ['an', 'ann', 'ann/1']) await system.entity(First, key).ask.set(`${key}@example.com`);
    await system.entity(First, 'ann').ask.note([2_500, 'hello']);
    await first.workflows.begin(Order, 'plain', { id: 'ann/order' });
    expect(await preflight(system, { source: storage, ...definitions })).toEqual({
      ok: true,
      counts: { entities: 3, outdated: 3, runs: 1, errors: 0, warnings: 0 },
      findings: [],
    });
    await first.close();

    await using app = await start(system, { ...definitions, storage });
    expect([await app.entities.migrate(Profile), await app.entities.migrate(Profile)]).toEqual([3, 0]);
    expect(await system.entity(Profile, 'ann').ask.read('999')).toEqual([['ann@example.com'], { text: 'hello' }]);
    expect(await collect(app.entities.keys(Profile, { prefix: 'ann' }))).toEqual(['ann', 'ann/1']);
    expect(await app.workflows.list({ prefix: 'ann/' })).toMatchObject([{ id: 'ann/order' }]);
  },
);
