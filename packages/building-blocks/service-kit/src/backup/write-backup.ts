/** Writes a backup file. It has a temporary name until it is complete, so a killed backup does not block the next. */
import { hash } from 'node:crypto';
import { dirname, join } from 'node:path';
import { type ErrorCode, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { ClientHost } from '../client-host.ts';
import { mustBeName } from '../groups/placement.ts';
import { RESTART } from './backup-format.ts';

/** Chunks are gathered up to this size, because each write is synced. */
const WRITE_BYTES = threshold('service-kit.write-backup.writeBytes', 2 ** 22, [4_096, 32_768]);

/**
 * Writes the chunks to a new file, makes it durable, and returns the generator's result. After a failure, no file is left.
 *
 * @param failed the error code for a file that exists or cannot be written
 * @throws (rejects) TROUPE_OPTION_INVALID, the `failed` code, and the errors of `chunks`
 */
export async function writeBackup<Result>(
  host: Pick<ClientHost, 'disk' | 'randomId'>,
  file: string,
  chunks: AsyncGenerator<Uint8Array, Result>,
  failed: ErrorCode = 'TROUPE_BACKUP_FAILED',
): Promise<Result> {
  mustBeName('the backup file', file);
  const { disk } = host;
  const target = disk.resolve(file);
  const fail = (error: Error): never => {
    const { message, code: reason } = (error.cause ?? error) as NodeJS.ErrnoException;
    const text = `Cannot write the backup ${file}: ${message}. No partial file was kept.`;
    throw new TroupeError(failed, text, { data: { file, reason }, cause: error });
  };
  // `rename` would silently replace an existing file.
  const mustNotExist = async (): Promise<void> => {
    if (await disk.exists(target).catch(fail)) fail(Object.assign(new Error('it already exists'), { code: 'EEXIST' }));
  };
  await mustNotExist();
  // The name is unique among concurrent backups, and is not too long even if `file` nearly is.
  let path = join(dirname(target), `backup-${hash('sha256', target + host.randomId()).slice(0, 24)}.part`);
  try {
    await disk.writeFile(path, '').catch(fail);
    let [gathered, bytes] = [[] as Uint8Array[], 0];
    let step = await chunks.next();
    for (; step.done !== true; step = await chunks.next()) {
      if (step.value === RESTART) {
        await disk.writeFile(path, '').catch(fail);
        [gathered, bytes] = [[], 0];
      }
      gathered.push(step.value);
      bytes += step.value.length;
      if (bytes < WRITE_BYTES.value) continue;
      await disk.appendFile(path, Buffer.concat(gathered)).catch(fail);
      [gathered, bytes] = [[], 0];
    }
    await disk.appendFile(path, Buffer.concat(gathered)).catch(fail);
    const unlock = await disk.lock(target).catch(fail);
    try {
      await mustNotExist();
      await disk.rename(path, target).catch(fail);
      path = target;
    } finally {
      unlock();
    }
    await disk.syncDirectory(dirname(target)).catch(fail);
    return step.value;
  } catch (error) {
    await chunks.return(undefined as never).catch(() => {});
    await disk.remove(path).catch(() => {});
    throw error;
  }
}
