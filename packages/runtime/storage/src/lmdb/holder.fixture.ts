/** Opens a volume, prints its stores and keeps it open until killed. Prints the error code if opening fails. */

import { isTroupeError } from '@troupe/protocol';
import { openVolume } from './open-volume.ts';

const [path, owner] = process.argv.slice(2) as [string, string];
try {
  const volume = await openVolume({ path, owner });
  process.stdout.write(`${volume.stores()}\n`);
  setInterval(() => {}, 60_000);
} catch (error) {
  if (!isTroupeError(error)) throw error;
  process.stdout.write(`${error.code} ${error.data['process']}\n`);
}
