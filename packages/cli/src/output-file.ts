import { accessSync, closeSync, constants, openSync, realpathSync, rmSync, statSync } from 'node:fs';
import { UsageError } from './command.ts';

/** Refuses a file that can't be written before the work, whose result would be lost. @throws UsageError */
export function assertWritable(command: string, option: string, file: string | undefined): void {
  if (file === undefined) return;
  try {
    const status = statSync(file, { throwIfNoEntry: false });
    if (status?.isDirectory() === true) throw new Error('it is a folder');
    if (status !== undefined) accessSync(file, constants.W_OK);
    else {
      // Whether there can be one is known when there was one: the rights of its folder don't say it.
      closeSync(openSync(file, 'a'));
      // What a link names, and not the link.
      rmSync(realpathSync(file));
    }
  } catch (error) {
    const why = (error as Error).message;
    throw new UsageError(command, `Expected ${option} to name a file that can be written, got '${file}': ${why}.`);
  }
}
