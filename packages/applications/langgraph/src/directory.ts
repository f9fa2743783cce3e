/**
 * The system of a saver's directory. Savers of one thread share it, because a development server evaluates the module
 * that creates a saver again after each edit, and does not close the former one.
 */

import { realpathSync } from 'node:fs';
import type { System } from '@troupe/actors';
import { start } from '@troupe/entity';
import { isTroupeError } from '@troupe/protocol';
import { createSystem } from '@troupe/threads';
import { Checkpoints } from './checkpoints.ts';

/** The directories that are open or being opened. A saver looks here only when it finds its directory locked. */
const opened = new Set<Promise<Directory>>();

export class Directory {
  readonly path: string;
  savers = 1;
  onClosed: (() => void) | undefined = undefined;
  private readonly system: System;
  private calls = 0;

  constructor(system: System, path: string) {
    this.system = system;
    this.path = path;
  }

  async use<T>(work: (system: System) => Promise<T>): Promise<T> {
    // An idle saver must not keep the process alive.
    if (this.calls++ === 0) this.system.ref();
    try {
      return await work(this.system);
    } finally {
      if (--this.calls === 0 && this.savers > 0) this.system.unref();
    }
  }

  async release(): Promise<void> {
    if (--this.savers > 0) return;
    this.onClosed?.();
    this.system.ref();
    await this.system[Symbol.asyncDispose]();
  }
}

export async function openDirectory(path: string): Promise<Directory> {
  const opening = startOn(path);
  const forget = (): void => void opened.delete(opening);
  opened.add(opening);
  try {
    return Object.assign(await opening, { onClosed: forget });
  } catch (error) {
    forget();
    if (!isTroupeError(error, 'TROUPE_STORAGE_LOCKED')) throw error;
    const real = realpathSync(path);
    for (const other of [...opened].reverse()) {
      const directory = await other.catch(() => undefined);
      if (directory?.path !== real || directory.savers === 0) continue;
      directory.savers++;
      return directory;
    }
    throw error;
  }
}

async function startOn(directory: string): Promise<Directory> {
  // The application may still be finishing a graph after SIGTERM.
  const system = await createSystem({ handleSigterm: false });
  try {
    await start(system, { entities: [Checkpoints], storage: { directory } });
    return new Directory(system, realpathSync(directory));
  } catch (error) {
    await system[Symbol.asyncDispose]();
    throw error;
  }
}
