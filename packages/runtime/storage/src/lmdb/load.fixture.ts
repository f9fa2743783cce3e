/**
 * Generates write load in a process or thread. Each entry contains its index and is acknowledged after its sync
 * resolves. Runs until it is killed or reaches `count`, and reports any error that stops it.
 */

import { writeSync } from 'node:fs';
import { argv } from 'node:process';
import { parentPort } from 'node:worker_threads';
import { openVolume } from '../index.ts';

export interface Load {
  readonly path: string;
  readonly owner: string;
  /** The number of concurrent writers. */
  readonly outstanding: number;
  /** Stop after this many acknowledgements. If omitted, run until killed. */
  readonly count?: number;
  /** Acknowledge before the sync, to prove that the tests detect that bug. */
  readonly isHasty?: boolean;
  /** Compact the log periodically. */
  readonly isCompacted?: boolean;
  /** A fixed entry size. By default, sizes vary. */
  readonly entryBytes?: number;
}

/** Entries are large enough for a group commit to span several pages. */
const entryOf = (index: number): Buffer =>
  Buffer.from(`entry ${index};`.padEnd(entryBytes ?? 100 + (index % 7) * 200, '.'));

const { path, owner, outstanding, count, isHasty, isCompacted, entryBytes }: Load = JSON.parse(argv[2] as string);

function tell(what: string): void {
  if (parentPort !== null) return parentPort.postMessage(what);
  const line = Buffer.from(`${what}\n`);
  for (let written = 0; written < line.length;) {
    try {
      written += writeSync(1, line, written);
    } catch (error) {
      // The pipe is full, so retry.
      if ((error as { code?: string }).code !== 'EAGAIN') throw error;
    }
  }
}

try {
  const volume = await openVolume({ path, owner });
  const store = volume.open('log');
  tell('open');
  let told = 0;
  const client = async (): Promise<void> => {
    while (count === undefined || told < count) {
      const index = store.lastIndex + 1;
      store.write({ append: { from: index, entries: [entryOf(index)] }, values: { term: Buffer.from(`${index}`) } });
      if (isCompacted === true && index % 50 === 0) store.write({ compact: index - 20 });
      if (isHasty !== true) await store.sync();
      tell(`told ${index}`);
      told++;
      if (isHasty === true) await store.sync();
    }
  };
  await Promise.all(Array.from({ length: outstanding }, client));
  await volume.close();
} catch (error) {
  tell(`ended ${(error as { code?: string }).code ?? error}`);
}
