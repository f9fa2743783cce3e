/** Backups of a large key-value store. The only member and the caller share the main thread, so both are measured. */
import { randomBytes } from 'node:crypto';
import { rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { defineRaft, KeyValueStore, keyValue, start } from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import { residentBytes } from '../peers/http/counter-server.ts';
import { BACKUP } from '../workloads/raft.ts';
import { scratch } from '../workloads/storage.ts';

export const LargeStore = defineRaft(import.meta, 'LargeStore', keyValue({ storeBytesMax: 2 ** 30 }));

const PUTS_IN_FLIGHT = 250;
const SMALL_BACKUPS = 5;
const LIMITS = { timeout: 100_000 } as const;

export async function backups({ isQuick } = { isQuick: true }): Promise<Bench> {
  const dataBytes = 1e6 * (isQuick ? BACKUP.quickMegabytes : BACKUP.megabytes);
  const { folder, remove } = scratch();
  const system = await createSystem({ logLevel: 'error' });
  const storage = { directory: join(folder, 'store'), create: true };
  const handle = await start(system, { machine: LargeStore, nodes: ['main'], storage });
  const store = new KeyValueStore(handle);
  let keys = 0;
  const put = () => store.put(`key-${keys++}`, randomBytes(BACKUP.valueBytes / 2).toString('hex'), LIMITS);
  const growTo = async (bytes: number): Promise<void> => {
    while (keys * BACKUP.valueBytes < bytes) await Promise.all(Array.from({ length: PUTS_IN_FLIGHT }, put));
  };
  const backUp = async () => {
    const file = join(folder, 'backup');
    const peaks = await observe(() => handle.backup(file, LIMITS));
    const { size } = await stat(file);
    await rm(file);
    return { ...peaks, size };
  };

  await growTo(dataBytes / 10);
  const stalls: number[] = [];
  while (stalls.length < SMALL_BACKUPS) {
    // The harness collects before each sample too.
    globalThis.gc?.();
    stalls.push((await backUp()).stall);
  }
  const smallStall = stalls.sort((a, b) => a - b)[SMALL_BACKUPS >> 1] as number;
  await growTo(dataBytes);
  return {
    async run(count) {
      const { resident, stall, milliseconds, size } = await backUp();
      const figures = {
        'backup-memory': resident / dataBytes,
        'backup-memory-mapped': residentBytes(process.pid).mapped / dataBytes,
        'backup-stall': stall / smallStall,
        'backup-stall-time': stall,
      };
      return { sent: count, handled: size > dataBytes ? 1 : 0, milliseconds, figures };
    },
    async close() {
      await handle.close();
      await system[Symbol.asyncDispose]();
      remove();
    },
  };
}

/** Returns the longest gap of a 1 ms timer during the work, and the most resident memory that the timer saw. */
async function observe(work: () => Promise<unknown>) {
  const started = performance.now();
  let [last, stall, resident] = [started, 0, 0];
  const timer = setInterval(() => {
    const now = performance.now();
    [last, stall, resident] = [now, Math.max(stall, now - last), Math.max(resident, process.memoryUsage.rss())];
  }, 1);
  await work();
  await setTimeout(2);
  clearInterval(timer);
  return { stall, resident, milliseconds: performance.now() - started };
}
