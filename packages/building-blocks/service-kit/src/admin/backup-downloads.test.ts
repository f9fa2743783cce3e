import { expect, it } from 'vitest';
import { RESTART } from '../backup/backup-format.ts';
import type { ClientHost } from '../client-host.ts';
import { BackupDownloads } from './backup-downloads.ts';

it('tells a client that the file starts again', async () => {
  const downloads = new BackupDownloads({ after: () => () => {} } as unknown as ClientHost);
  async function* chunks() {
    yield* [Uint8Array.of(1), RESTART, Uint8Array.of(2)];
  }
  const id = downloads.begin(chunks);
  expect(await downloads.next(id)).toMatchObject({ restarts: true, isLast: false });
  expect(await downloads.next(id)).toMatchObject({ data: Uint8Array.of(2), isLast: true });
});
