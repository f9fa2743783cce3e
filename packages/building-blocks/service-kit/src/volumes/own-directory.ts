import { basename, dirname } from 'node:path';
import { type Disk, optionInvalid } from '@troupe/actors';

/**
 * Checks that a member's path does not lead to another member's store. That happens on a file system that ignores case,
 * as is usual on macOS and Windows. Such names remain valid on other file systems.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID
 */
export async function mustHaveOwnDirectory(disk: Disk, path: string): Promise<void> {
  const self = basename(path);
  const names = await disk.list(dirname(path));
  const other = names.find((name) => name.toLowerCase() === self.toLowerCase());
  if (other === undefined || names.includes(self) || !(await disk.exists(path))) return;
  const expected = `a name that differs from '${other}' in more than case, which the file system of ${dirname(path)} ignores`;
  throw optionInvalid('the name of a member with a store', expected, self);
}
