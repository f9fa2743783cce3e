import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Writes a database to `dump.sql` in a new directory. */
export function dumpPostgres(connectionString: string, directory: string): void {
  const dump = execFileSync('pg_dump', ['--inserts', '--no-owner', connectionString], {
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
  });
  mkdirSync(directory);
  // Keep the statements. Comments, psql commands and settings depend on the server's version.
  writeFileSync(join(directory, 'dump.sql'), dump.replace(/^(--|\\|SET |SELECT pg_catalog.set_config|$).*\n/gm, ''));
}
