/** Terminating a thread that is using LMDB's addon must not lose acknowledged writes or crash the process. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { openVolume } from '@troupe/storage';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import type { Ends } from './programs/ends.ts';

const PROGRAM = join(import.meta.dirname, 'programs', 'ends.ts');
const OWNER = 'cluster/n1';
/** The program counts as hung after this many milliseconds without output. */
const SILENT_MAX = 30_000;
const ENDS = process.env['TROUPE_LONG'] === 'short' ? 3 : 10;

async function end(options: Omit<Ends, 'path' | 'owner' | 'seed'>) {
  const root = testDirectory();
  const path = join(root, 'volume');
  const volume = await openVolume({ path, owner: OWNER, create: true });
  volume.open('log', { create: true });
  await volume.sync();
  await volume.close();
  const ends: Ends = { path, owner: OWNER, seed: 1, ...options };
  const child = spawn(process.execPath, [PROGRAM, JSON.stringify(ends)], {
    stdio: ['ignore', 'pipe', 'pipe'],
    cwd: root,
  });
  const hangs = setTimeout(() => child.kill('SIGKILL'), SILENT_MAX);
  child.stdout.on('data', () => hangs.refresh());
  const [out, error, [code, signal]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ]);
  clearTimeout(hangs);
  return { ended: Number(out.trim().split('\n').at(-1)), error: error.slice(0, 2_000), code, signal };
}

describe('terminating a thread with a gate', () => {
  for (const [way, ends] of [
    ['appends', 2 * ENDS],
    ['opens', ENDS],
    ['copies', ENDS],
  ] as const)
    it(`keeps the process alive and all acknowledged writes while LMDB ${way}, ${ends} times`, async () => {
      expect(await end({ way, ends, isGuarded: true })).toEqual({ ended: ends, error: '', code: 0, signal: null });
    });

  for (const way of ['appends', 'copies'] as const)
    it(`by exiting the process preserves the exit code while LMDB ${way}`, async () => {
      const ended = await end({ way, ends: 1, isGuarded: true, isExit: true });
      expect(ended).toEqual({ ended: 1, error: '', code: 0, signal: null });
    });
});

describe('terminating a thread without a gate', () => {
  // This proves that the tests above can fail.
  it('during a backup crashes or hangs the process', { tags: 'full' }, async () => {
    // About one termination in three does. The test stops at the first.
    const { signal } = await end({ way: 'copies', ends: 200, isGuarded: false });
    expect(['SIGABRT', 'SIGKILL']).toContain(signal);
  });
});
