/**
 * Writes to a volume under an injected fault and prints the outcome as one line of JSON.
 *
 * - `full`: a file size limit that is lifted later.
 * - `journal-full`: a file size limit that only the journal reaches.
 * - `failed`: the volume's file descriptors are closed underneath it.
 */

import { execFileSync } from 'node:child_process';
import { closeSync, readdirSync, readlinkSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { openVolume, type Volume } from '../index.ts';
import type { LmdbVolume } from './lmdb-volume.ts';

export type Fault = 'full' | 'journal-full' | 'failed';

const [path, owner, fault] = process.argv.slice(2) as [string, string, Fault];
const file = join(path, 'data.mdb');
const journal = join(path, 'journal-');
const volume = await openVolume({ path, owner });
const store = volume.open('log');
const entry = (index: number) => Buffer.alloc(10_000, `entry ${index};`);
const codes: (string | undefined)[] = [];

function append(): void {
  store.write({ append: { from: store.lastIndex + 1, entries: [entry(store.lastIndex + 1)] } });
}

async function codeOf(use: () => unknown): Promise<string | undefined> {
  try {
    await use();
    return undefined;
  } catch (error) {
    return (error as { code: string }).code;
  }
}

/** Appends up to `max` entries, stopping at the first failed sync. */
async function appendUntilRefused(of: Volume, max: number): Promise<void> {
  for (let round = 0; round < max; round++) {
    append();
    const code = await codeOf(() => of.sync());
    if (code === undefined) continue;
    codes.push(code);
    return;
  }
}

const limit = (bytes: string) => execFileSync('prlimit', ['--pid', `${process.pid}`, `--fsize=${bytes}`]);

if (fault === 'full') {
  limit(`${statSync(file).size + 200_000}:unlimited`);
  await appendUntilRefused(volume, 100);
  const refusedAt = store.lastIndex;
  // Syncs keep failing while the limit is in place, and new writes stay in memory.
  await appendUntilRefused(volume, 1);
  await appendUntilRefused(volume, 1);
  limit('unlimited:unlimited');
  await volume.sync();
  append();
  await volume.sync();
  console.log(JSON.stringify({ codes, refusedAt, lastIndex: store.lastIndex }));
} else if (fault === 'journal-full') {
  await (volume as LmdbVolume).prepare();
  limit(`${statSync(file).size + 500_000}:unlimited`);
  // Compaction keeps the LMDB file small.
  for (let round = 0; round < 150; round++) {
    store.write({ compact: Math.max(1, store.lastIndex - 1) });
    append();
    const code = await codeOf(() => volume.sync());
    if (code !== undefined) codes.push(code);
  }
  const journals = readdirSync('/proc/self/fd').filter((descriptor) => isOf(descriptor, [journal])).length;
  console.log(JSON.stringify({ codes, journals, lastIndex: store.lastIndex }));
} else {
  await (volume as LmdbVolume).prepare();
  await appendUntilRefused(volume, 3);
  const synced = store.lastIndex;
  for (const descriptor of readdirSync('/proc/self/fd')) if (isOf(descriptor)) closeSync(Number(descriptor));
  // Both the sync in flight and the one queued behind it must reject.
  append();
  const underWay = codeOf(() => volume.sync());
  await new Promise(process.nextTick);
  append();
  const waiting = codeOf(() => volume.sync());
  codes.push(await underWay, await waiting);
  codes.push(await codeOf(() => volume.sync()), await codeOf(append), await codeOf(() => store.entries(1, 2)));
  console.log(JSON.stringify({ codes, lastIndex: synced }));
}
// Exit without closing the environment, whose descriptors may be gone.
process.exit(0);

function isOf(descriptor: string, files = [file, journal]): boolean {
  try {
    const of = readlinkSync(`/proc/self/fd/${descriptor}`);
    return files.some((each) => of.startsWith(each));
  } catch {
    return false;
  }
}
