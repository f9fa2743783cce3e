import { randomUUID } from 'node:crypto';
import { existsSync, linkSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** The errors of a file system without hard links, such as exFAT or Azure Files. Windows reports EISDIR. */
const NO_LINKS: ReadonlySet<unknown> = new Set(['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL', 'EISDIR']);

/**
 * Makes a complete file appear at `target`, without ever replacing the file of a concurrent call. The caller removes
 * `source` if it is still there.
 *
 * @throws An error with the code EEXIST if the target exists, or if another call is creating it.
 */
export function publishFile(source: string, target: string): void {
  try {
    linkSync(source, target);
  } catch (error) {
    if (!NO_LINKS.has((error as NodeJS.ErrnoException).code)) throw error;
    publishByRename(source, target);
  }
}

/**
 * A rename replaces its target. Each call therefore first shows its file as a candidate, and deletes all other
 * candidates. Of two calls, the later one either deletes the earlier one's candidate, or finds the target. Both may fail.
 * A killed call leaves only a candidate, which the next one deletes.
 */
function publishByRename(source: string, target: string): void {
  const directory = dirname(target);
  const suffix = `.${basename(target)}.candidate`;
  const own = join(directory, `.${randomUUID()}${suffix}`);
  const taken = () => Object.assign(new Error(`EEXIST: another call has created ${target}`), { code: 'EEXIST' });
  renameSync(source, own);
  try {
    for (const other of readdirSync(directory).map((name) => join(directory, name)))
      if (other.endsWith(suffix) && other !== own) rmSync(other, { force: true });
    if (existsSync(target)) throw taken();
    renameSync(own, target);
  } catch (error) {
    rmSync(own, { force: true });
    throw (error as NodeJS.ErrnoException).code === 'ENOENT' ? taken() : error;
  }
}
