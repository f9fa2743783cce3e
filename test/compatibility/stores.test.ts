/** The formats that release 2e47acb2 introduced open whole. `fixtures/stores` has the contents and the checks. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import pg from 'pg';
import * as lock from 'troupe/lock';
import { openTable } from 'troupe/storage';
import { describe, expect, it } from 'vitest';
import { hasPostgres, startPostgres } from '../entity/postgres.fixture.ts';
import { isInstalled, startServers } from '../lock/servers.fixture.ts';
import { releasesFrom } from './fixtures/releases.ts';
import { unpackSample } from './fixtures/samples.ts';
import { quietSystem } from './fixtures/services.ts';
import { MARKERS } from './fixtures/stores/markers.ts';
import { type Form, STORES } from './fixtures/stores/stores.ts';

const storesIn = (form: Form) => Object.entries(STORES).filter(([, { forms }]) => forms.includes(form));

describe.each(releasesFrom('2e47acb2'))('release %s', (release) => {
  for (const form of ['killed', 'backup', 'restored'] as const)
    it.each(storesIn(form))(`opens %s (${form})`, async (name, store) => {
      using sample = unpackSample(release, `${name}-${form}`);
      await using system = await quietSystem();
      const restore = form === 'killed' ? {} : { restore: join(sample.path, 'backup') };
      await store.check(await store.start(system, { directory: join(sample.path, 'data'), ...restore }), system);
    });

  it.each(Object.entries(MARKERS))('finishes a %s that was killed', async (name, { paths: [marker], finish }) => {
    using sample = unpackSample(release, `${name}-marker`);
    const directory = join(sample.path, 'data');
    expect(existsSync(join(directory, marker))).toBe(true);
    await using system = await quietSystem();
    await finish(system, directory);
    expect(existsSync(join(directory, marker))).toBe(false);
  });

  it('opens a table whose last commits are only in its journal', async () => {
    using sample = unpackSample(release, 'table-killed');
    const table = await openTable({ path: join(sample.path, 'data'), owner: 'sample' });
    const values = Array.from({ length: 100 }, (_, index) => table.get(Buffer.of(index))?.toString());
    await table.close();
    expect(values).toEqual(values.map((_, index) => (index === 0 ? undefined : `value ${index}`)));
  });

  it.skipIf(!hasPostgres)('opens collections, queues and workflows in one database (needs PostgreSQL)', async () => {
    await using server = await startPostgres();
    const postgres = { connectionString: server.connectionString };
    await using system = await quietSystem();
    for (const [name, store] of storesIn('postgres')) {
      using sample = unpackSample(release, `${name}-postgres`);
      const pool = new pg.Pool(postgres);
      await pool.query(readFileSync(join(sample.path, 'data/dump.sql'), 'utf8')).finally(() => pool.end());
      await store.check(await store.start(system, { postgres } as never), system);
    }
  });

  it.skipIf(!isInstalled('etcd'))('keeps the offset of fencing tokens (needs etcd)', async () => {
    using sample = unpackSample(release, 'token-offset-closed');
    await using servers = await startServers('etcd');
    const client = new Etcd3({ hosts: [...servers.addresses] });
    const stored: Record<string, string> = JSON.parse(readFileSync(join(sample.path, 'data'), 'utf8'));
    for (const [key, value] of Object.entries(stored)) await client.put(key).value(value);
    client.close();
    await using locks = await lock.connect({ backend: 'etcd', servers: servers.addresses });
    expect((await locks.lock('a')).token).toBeGreaterThan(2 ** 52);
  });
});
