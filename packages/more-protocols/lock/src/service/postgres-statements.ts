/**
 * The lock commands as a PL/pgSQL function with the semantics of `lockTable`. One statement runs a batch of them, so a
 * paused client holds no row lock, and a pooler may give it any connection.
 *
 * Each batch first updates the one row of the token counter, which serializes the batches of all handles. A token is at
 * least the server's time in microseconds, so tokens also increase after a failover that has lost commits.
 */

import { createOnce, DURABLY } from '@troupe/postgres/internal';

export const FORMAT = 1;
const SWEEP_MILLISECONDS = 10_000;
const NOW = '(extract(epoch FROM clock_timestamp()) * 1000)::float8';

export type Statements = Readonly<Record<'create' | 'counter' | 'apply' | 'holders', string>>;

export function statements(prefix: string): Statements {
  const [claims, counter] = [`${prefix}_claims`, `${prefix}_counter`];
  const own = 'key = command.key AND id = command.id';
  const grant = `UPDATE ${claims} SET token = issued + 1, acquired_at = moment WHERE key = command.key AND token IS NULL
        AND position = (SELECT min(position) FROM ${claims} WHERE key = command.key);
      IF FOUND THEN issued := issued + 1; END IF;`;
  // `amount` is the token of a grant, or the delay after which a claim should ask again.
  const apply = `CREATE OR REPLACE FUNCTION ${prefix}_apply(text[], text[], text[], float8[], bytea[], bigint[])
  RETURNS TABLE (outcome text, amount float8) LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
  DECLARE command record; claim record; issued bigint; moment float8; sweep float8;
  BEGIN
    UPDATE ${counter} SET token = token RETURNING token, sweep_at INTO STRICT issued, sweep;
    moment := ${NOW};
    issued := greatest(issued, (moment * 1000)::bigint);
    IF moment >= sweep THEN
      DELETE FROM ${claims} WHERE expires_at < moment;
      sweep := moment + ${SWEEP_MILLISECONDS};
    END IF;
    FOR command IN SELECT * FROM unnest($1, $2, $3, $4, $5, $6) AS given (kind, key, id, ttl, details, token) LOOP
      DELETE FROM ${claims} WHERE key = command.key AND expires_at < moment;
      IF command.kind = 'release' THEN
        DELETE FROM ${claims} WHERE ${own};
        outcome := CASE WHEN FOUND THEN 'released' ELSE 'absent' END;
        ${grant}
      ELSIF command.kind = 'renew' THEN
        UPDATE ${claims} SET expires_at = moment + command.ttl, token = command.token WHERE ${own} AND token IS NOT NULL;
        outcome := CASE WHEN FOUND THEN 'granted' ELSE 'absent' END;
        amount := command.token;
        issued := greatest(issued, command.token);
      ELSE
        UPDATE ${claims} SET expires_at = moment + command.ttl WHERE ${own};
        IF NOT FOUND THEN
          INSERT INTO ${claims}
            SELECT command.key, command.id, coalesce(max(position), 0) + 1, command.details, moment + command.ttl
            FROM ${claims} WHERE key = command.key HAVING command.kind = 'wait' OR max(position) IS NULL;
        END IF;
        ${grant}
        SELECT * INTO claim FROM ${claims} WHERE ${own};
        outcome := CASE WHEN claim.token IS NULL THEN 'busy' ELSE 'granted' END;
        amount := coalesce(claim.token, (
          SELECT ceil(expires_at - moment) + 1 FROM ${claims} WHERE key = command.key AND position < claim.position
          ORDER BY position DESC LIMIT 1), 0);
      END IF;
      RETURN NEXT;
    END LOOP;
    UPDATE ${counter} SET token = issued, sweep_at = sweep;
  END $$;`;
  const tables = `CREATE TABLE ${counter} (format integer PRIMARY KEY, token bigint NOT NULL, sweep_at float8 NOT NULL);
    INSERT INTO ${counter} VALUES (${FORMAT}, 0, 0);
    CREATE TABLE ${claims} (
      key text COLLATE "C", id text COLLATE "C", position bigint NOT NULL, details bytea NOT NULL,
      expires_at float8 NOT NULL, token bigint, acquired_at float8, PRIMARY KEY (id), UNIQUE (key, position));`;
  return {
    create: createOnce(prefix, counter, `${tables} ${apply}`),
    counter: `SELECT format, token FROM ${counter}`,
    apply: `SELECT outcome, amount::bigint, ${DURABLY} FROM ${prefix}_apply($1, $2, $3, $4, $5, $6)`,
    // The first live claim of each key. It has no token until a command has removed the expired claims before it.
    holders: `SELECT first.key, id, token, details, (${NOW} - acquired_at)::bigint AS age, (expires_at - ${NOW})::bigint AS remaining
      FROM unnest($1::text[]) AS wanted (key), LATERAL (
        SELECT * FROM ${claims} WHERE key = wanted.key AND expires_at >= ${NOW} ORDER BY position LIMIT 1) AS first`,
  };
}
