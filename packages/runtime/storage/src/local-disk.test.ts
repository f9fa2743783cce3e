import { suiteDirectory } from '@troupe/test/directories';
import { it } from 'vitest';
import { localDisk } from './local-disk.ts';
import { DISK_CASES } from './testing/index.ts';

for (const { name, run } of DISK_CASES) {
  const root = suiteDirectory();
  it.concurrent(name, () => run(localDisk, root));
}
