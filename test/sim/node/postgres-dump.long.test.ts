import pg from 'pg';
import { simulatedPostgres } from 'troupe/sim';
import { expect, it } from 'vitest';
import { passes } from './scenario.fixture.ts';

const DUMP = String.raw`-- PostgreSQL database dump
\restrict k3Y
SELECT pg_catalog.set_config('search_path', '', false);
CREATE TABLE public.notes AS SELECT '
\restrict text
' AS note;
\unrestrict k3Y
`;

it('accepts the output of pg_dump, and reports which races it cannot find', async () => {
  const { evidence } = await passes(
    { db: await simulatedPostgres(DUMP) },
    async () => {
      const client = new pg.Client('postgres://app@db/app');
      await client.connect();
      expect((await client.query('TABLE notes')).rows).toEqual([{ note: '\n\\restrict text\n' }]);
      await client.end();
    },
    {},
  );
  expect(Object.keys(evidence?.caveats ?? {})).toEqual([expect.stringMatching(/within one statement.*\.$/)]);
}, 180_000);
