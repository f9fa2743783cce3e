/**
 * Replaces the functions and views of PostgreSQL that describe sessions, because PGlite has only one. The replacements
 * ask the server, by reading a file whose name is the request.
 */

export const REQUEST_FOLDER = '/troupe/';

/** A reply with this prefix raises an error. An SQLSTATE and a message follow. */
export const RAISE = '!';

/** PostgreSQL calls a built-in function by its id, so the function must be renamed and cannot be redefined. */
const replace = (name: string, parameters: string, result: string, query: string): string => `
  ALTER FUNCTION ${name}(${parameters.replace(/ = \w+/g, '')}) RENAME TO troupe_${name};
  CREATE FUNCTION pg_catalog.${name}(${parameters}) RETURNS ${result} ${bodyOf(result, query)};`;

/** A void function in SQL would return null, and a built-in one does not. */
const bodyOf = (result: string, query: string): string =>
  result.startsWith('void')
    ? `LANGUAGE plpgsql AS $$ BEGIN PERFORM ${query}; END $$`
    : `LANGUAGE sql AS $$ SELECT ${query} $$`;

/** The class, object and subobject of each form of key, as `pg_locks` shows them. */
const KEYS = {
  bigint: "($1 >> 32 & 4294967295) || ' ' || ($1 & 4294967295) || ' 1'",
  'int, int': "($1 & 4294967295) || ' ' || ($2 & 4294967295) || ' 2'",
};
const TRANSACTION = `pg_current_xact_id_if_assigned() IS NULL AND current_setting('transaction_isolation') = 'read committed'`;
const LOCK_STATE = `json_build_object('isStateless', ${TRANSACTION}, 'isReadOnly', current_setting('transaction_read_only')::boolean,
  'lockTimeout', troupe_milliseconds('lock_timeout'), 'statementTimeout', troupe_milliseconds('statement_timeout'))`;

const ask = (name: string, ...args: string[]): string => `troupe_ask(json_build_array(${[`'${name}'`, ...args]}))`;

const advisoryLocks = Object.entries(KEYS).flatMap(([parameters, key]) =>
  ['', '_shared'].flatMap((mode) => {
    const lock = (scope: string): string =>
      `json_build_object('key', ${key}, 'isShared', ${mode !== ''}, 'isTransactional', ${scope !== ''})`;
    return [
      replace(`pg_advisory_unlock${mode}`, parameters, 'boolean STRICT', `${ask('unlock', lock(''))}::boolean`),
      ...['', '_xact'].flatMap((scope) => [
        replace(`pg_advisory${scope}_lock${mode}`, parameters, 'void STRICT', ask('lock', lock(scope), LOCK_STATE)),
        replace(
          `pg_try_advisory${scope}_lock${mode}`,
          parameters,
          'boolean STRICT',
          `${ask('tryLock', lock(scope))}::boolean`,
        ),
      ]),
    ];
  }),
);

const replaceView = (name: string, request: string): string => `
  ALTER VIEW ${name} RENAME TO troupe_${name};
  CREATE VIEW pg_catalog.${name} AS SELECT * FROM json_populate_recordset(NULL::troupe_${name},
    ${ask(request, '(SELECT oid FROM pg_database WHERE datname = current_database())')}::json);
  GRANT SELECT ON ${name} TO PUBLIC;`;

/** Sets the start time of the server. The planner inlines the constant, which is much faster than a request. */
export const startedAt = (time: Date): string => `CREATE OR REPLACE FUNCTION pg_catalog.pg_postmaster_start_time()
  RETURNS timestamptz STABLE LANGUAGE sql RETURN '${time.toISOString()}'::timestamptz`;

export const CATALOG: string = [
  `CREATE FUNCTION pg_catalog.troupe_ask(request json) RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS $$
    DECLARE reply text := pg_read_file('${REQUEST_FOLDER}' || encode(convert_to(request::text, 'utf8'), 'hex'));
    BEGIN
      IF starts_with(reply, '${RAISE}') THEN RAISE USING ERRCODE = substr(reply, 2, 5), MESSAGE = substr(reply, 8); END IF;
      RETURN reply;
    END $$;
  CREATE FUNCTION pg_catalog.troupe_milliseconds(text) RETURNS int LANGUAGE sql
    RETURN 1000 * extract(epoch FROM current_setting($1)::interval);`,
  ...advisoryLocks,
  replace('pg_advisory_unlock_all', '', 'void', ask('unlockAll')),
  replace('pg_backend_pid', '', 'int STABLE', `${ask('pid')}::int`),
  replace('pg_postmaster_start_time', '', 'timestamptz STABLE', 'now()'),
  replace(
    'pg_terminate_backend',
    'pid int, timeout bigint = 0',
    'boolean STRICT',
    `${ask('terminate', '$1')}::boolean`,
  ),
  replace('pg_cancel_backend', 'int', 'boolean STRICT', `${ask('cancel', '$1')}::boolean`),
  replace('pg_notify', 'text, text', 'void', `${ask('pin')}, troupe_pg_notify($1, $2)`),
  replace(
    'set_config',
    'text, text, boolean',
    'text',
    `${ask('setting', '$1', '$3')}; SELECT troupe_set_config($1, $2, $3)`,
  ),
  replace('pg_listening_channels', '', 'SETOF text', `json_array_elements_text(${ask('channels')}::json)`),
  ...Object.entries({ pg_sleep: 'float8', pg_sleep_for: 'interval', pg_sleep_until: 'timestamptz' }).map(
    ([name, type]) => replace(name, type, 'void', ask('unsupported', `'${name}'`)),
  ),
  replaceView('pg_locks', 'locks'),
  replaceView('pg_stat_activity', 'activity'),
  replace(
    'pg_stat_get_activity',
    'int',
    'SETOF pg_stat_activity',
    '* FROM pg_stat_activity WHERE pid = coalesce($1, pid)',
  ),
  // A library must be loaded before the checkpoint. This loads the one for text search.
  "SELECT to_tsvector('english', 'stemmed');",
].join('\n');
