import { join } from 'node:path';
import { SyncedWrite } from '../limits/synced-write.ts';
import { appendWorkloads } from '../workloads/storage.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:synced-write',
    kind: 'limit',
    note: 'one synced write per batch to a preallocated file, so "× limit" is the share of the time that the disk accounts for',
    suites: {
      storage: appendWorkloads((folder) => {
        const log = new SyncedWrite(join(folder, 'log'));
        return { count: () => log.count, append: (entry) => log.append(entry), close: () => log.close() };
      }),
    },
  },
];
