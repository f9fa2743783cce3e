/** Types and functions shared by the conformance cases. */

import { rejects, strictEqual } from 'node:assert';
import type { StorageErrorCode } from '../errors.ts';
import type { LogStore, RestoreOptions, Volume } from '../store.ts';

/** Connects the conformance suite to a volume implementation. */
export interface VolumeHarness {
  /** Returns a new, unused path. */
  freshPath(): string;
  /** Opens or creates a volume, like `openVolume`. */
  open(path: string, options: { readonly owner: string; readonly create?: boolean }): Volume | Promise<Volume>;
  /** Creates a volume from a backup, like `restoreVolume`. */
  restore(options: RestoreOptions): void | Promise<void>;
}

/** One test of the conformance suite. */
export interface VolumeCase {
  /** The behavior that the case tests. */
  readonly name: string;
  /** Runs the case, and rejects if the implementation fails it. */
  run(harness: VolumeHarness): Promise<void>;
}

export const OWNER = 'cluster/n1';

export async function made(harness: VolumeHarness): Promise<{ path: string; volume: Volume; store: LogStore }> {
  const path = harness.freshPath();
  const volume = await harness.open(path, { owner: OWNER, create: true });
  const store = volume.open('log', { create: true });
  await volume.sync();
  return { path, volume, store };
}

export async function expectRejection(use: () => unknown, expected: StorageErrorCode): Promise<void> {
  await rejects(async () => use(), code(expected));
}

export function code(expected: StorageErrorCode): (error: unknown) => boolean {
  return (error) => {
    strictEqual((error as { code?: string }).code, expected, String(error));
    return true;
  };
}
