/** Injected bugs, which `standalone` must find. */
import { methodBug, type ServiceBug } from './method.bug.ts';

export const bugs: readonly ServiceBug[] = [
  methodBug({
    id: 'backup-1',
    what: 'a row that changes twice during a backup is copied with its later value',
    service: 'entity',
    method: ['service-kit/src/backup/table-backup.ts', 'CopyableTable', 'keepFormerValue'],
    replacement(keep, copy: { next: Uint8Array; former: Map<string, unknown> }, key: Uint8Array) {
      if (Buffer.compare(key, copy.next) >= 0) copy.former.delete(Buffer.from(key).toString('latin1'));
      keep(copy, key);
    },
  }),
];
