import { rename } from 'node:fs/promises';
import { setTimeout as wait } from 'node:timers/promises';

/** The errors of Windows while another program, such as a virus scanner, has a file open. */
const TRANSIENT: ReadonlySet<unknown> = new Set(['EPERM', 'EACCES', 'EBUSY']);
/** The pause doubles with each attempt, for about five seconds in total. @units milliseconds */
const PAUSE = { min: 5, max: 2_560 } as const;

/**
 * Renames a file or directory. On Windows, it retries while the file is in use.
 *
 * @param beforeRetry Throws if the rename is no longer safe.
 */
export async function renameWithRetry(from: string, to: string, beforeRetry?: () => void): Promise<void> {
  for (let pause: number = PAUSE.min; ; pause *= 2) {
    try {
      return await rename(from, to);
    } catch (error) {
      const isTransient = process.platform === 'win32' && TRANSIENT.has((error as NodeJS.ErrnoException).code);
      if (!isTransient || pause > PAUSE.max) throw error;
    }
    await wait(pause);
    beforeRetry?.();
  }
}
