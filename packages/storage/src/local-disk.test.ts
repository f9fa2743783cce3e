import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'vitest';
import { localDisk } from './local-disk.ts';
import { DISK_CASES } from './testing/index.ts';

for (const { name, run } of DISK_CASES)
  it.concurrent(name, async () => {
    using root = mkdtempDisposableSync(join(tmpdir(), 'troupe-disk-'));
    await run(localDisk, root.path);
  });
