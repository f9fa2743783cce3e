/** The argument that names a store or a backup. */

import { statSync } from 'node:fs';
import type { DataSource } from '@troupe/entity';
import { UsageError } from './command.ts';

export const SOURCE_FLAGS = { table: { type: 'string' } } as const;

export const SOURCE_HELP = `  SOURCE           A backup file, the directory of a stopped store, or a postgres:// URL. PostgreSQL may be in use.
  --table NAME     The table of a PostgreSQL store. Default: troupe_durable.
`;

/** @throws UsageError */
export function sourceOf(
  command: string,
  text: string | undefined,
  { table }: { table?: string | undefined },
): DataSource {
  if (!text) throw new UsageError(command, 'Expected a SOURCE: a backup file, a directory or a postgres:// URL.');
  if (/^postgres(ql)?:\/\//.test(text))
    return { postgres: { connectionString: text, ...(table !== undefined && { table }) } };
  // A mistyped URL may contain a password.
  if (text.includes('://'))
    throw new UsageError(command, 'Expected the URL to start with postgres:// or postgresql://.');
  if (table !== undefined)
    throw new UsageError(command, `Expected --table only with a postgres:// URL, got '${text}'.`);
  try {
    return statSync(text).isDirectory() ? { directory: text } : { backup: text };
  } catch (error) {
    throw new UsageError(command, `Cannot read ${text}: ${(error as NodeJS.ErrnoException).code}. Check the path.`);
  }
}
