import { accessSync, closeSync, constants, openSync, realpathSync, rmSync, statSync } from 'node:fs';
import { UsageError } from './command.ts';

/**
 * Checks that an output file is writable before the work starts, so that its result is not lost.
 *
 * @throws UsageError
 */
export function assertWritable(command: string, option: string, file: string | undefined): void {
  if (file === undefined) return;
  try {
    const status = statSync(file, { throwIfNoEntry: false });
    if (status?.isDirectory() === true) throw new Error('it is a folder');
    if (status !== undefined) accessSync(file, constants.W_OK);
    else {
      // Directory permissions do not show whether the file can be created, so try it.
      closeSync(openSync(file, 'a'));
      // If `file` is a symbolic link, remove the new target and keep the link.
      rmSync(realpathSync(file));
    }
  } catch (error) {
    const why = (error as Error).message;
    throw new UsageError(command, `Expected ${option} to name a file that can be written, got '${file}': ${why}.`);
  }
}
