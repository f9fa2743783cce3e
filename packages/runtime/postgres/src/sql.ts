/** An expression that makes its transaction's commit wait for the disk, even where `synchronous_commit` is off. */
export const DURABLY = `CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END`;

/**
 * Returns a statement that runs `statements` atomically, unless the table `marker` exists. It needs no privilege then.
 *
 * @param lock The name of an advisory lock, which keeps processes that start together from running them twice.
 */
export function createOnce(lock: string, marker: string, statements: string): string {
  return `DO ${quoted(`BEGIN
    PERFORM pg_advisory_xact_lock(hashtext(${quoted(lock)})), ${DURABLY};
    -- Unlike an advisory lock, a lock on a table makes the session discard its cached lookups of names.
    PERFORM FROM pg_catalog.pg_am;
    IF to_regclass(${quoted(marker)}) IS NULL THEN ${statements} END IF;
  END`)}`;
}

/** Returns a string literal, for statements that take no parameters. */
export function quoted(text: string): string {
  return `E'${text.replaceAll(/['\\]/g, '$&$&')}'`;
}

/** Returns the SQLSTATE code that the server reported for an error or for its cause. */
export function sqlStateOf(error: unknown): string | undefined {
  const { severity, code, cause } = (error ?? {}) as { severity?: string; code?: string; cause?: unknown };
  if (severity !== undefined) return code;
  return cause === undefined ? undefined : sqlStateOf(cause);
}
