/** Durable Objects on workerd, with one SQLite database for each object on the local disk. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { ServerCommand } from '../peers/http/counter-server.ts';
import { appends, httpWorkloads } from '../workloads/entities.ts';
import type { Subject } from './subject.ts';

const serve =
  (name: string): ServerCommand =>
  (port, folder) => [
    binary() as string,
    'serve',
    join(import.meta.dirname, `../peers/workerd/${name}.capnp`),
    `--socket-addr=http=127.0.0.1:${port}`,
    `--directory-path=data=${folder}`,
  ];

export const subjects: readonly Subject[] = [
  {
    name: 'workerd',
    kind: 'peer',
    note: 'Durable Objects with `localDisk` and `enableSql`, kept in memory. Each has its own SQLite database, which is synced before the response. A message is a row of a table with an integer primary key.',
    unavailable: () => (binary() === undefined ? 'the `workerd` package has no binary for this platform' : undefined),
    suites: {
      entities: { ...httpWorkloads(serve('counter')), 'http-append-64': () => appends(serve('conversation')) },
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
