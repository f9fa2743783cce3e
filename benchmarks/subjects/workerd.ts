/** Durable Objects on workerd, with one SQLite database for each object on the local disk. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { httpWorkloads } from '../workloads/entities.ts';
import type { Subject } from './subject.ts';

const CONFIG = join(import.meta.dirname, '../peers/workerd/counter.capnp');

export const subjects: readonly Subject[] = [
  {
    name: 'workerd',
    kind: 'peer',
    note: 'Durable Objects with `localDisk` and `enableSql`, kept in memory. Each has its own SQLite database, which is synced before the response.',
    unavailable: () => (binary() === undefined ? 'the `workerd` package has no binary for this platform' : undefined),
    suites: {
      entities: httpWorkloads((port, folder) => [
        binary() as string,
        'serve',
        CONFIG,
        `--socket-addr=http=127.0.0.1:${port}`,
        `--directory-path=data=${folder}`,
      ]),
    },
  },
];

function binary(): string | undefined {
  try {
    return createRequire(import.meta.url)('workerd').default;
  } catch {
    return undefined;
  }
}
