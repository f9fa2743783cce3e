/**
 * Shows other processes that a volume is open, even after LMDB's file locks are gone. POSIX releases those as soon as
 * the process closes any descriptor of the lock file, which `fs.cp` of the directory does.
 *
 * On Linux, each holder binds an abstract socket whose name identifies the data file and the process. The kernel lists
 * these names, and removes one when its thread or process exits. The socket carries no data. It is visible only within
 * its network namespace, so the file locks remain necessary.
 */

import { randomBytes } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { dataFile } from './read-volume.ts';

/** Another process that has a volume open. */
export interface Holder {
  readonly pid: number;
  readonly isInOtherContainer: boolean;
}

/** Announces this process as a holder, until the result is called. */
export function announceHolder(path: string): () => void {
  const names = namesOf(path);
  if (names === undefined) return () => {};
  // A sandbox may deny the socket. The file locks then work alone.
  const server = createServer((socket) => socket.destroy()).on('error', () => {});
  const name = `\0${names.volume}/${names.container}/${process.pid}/${randomBytes(8).toString('hex')}`;
  server.listen({ path: name, exclusive: true }).unref();
  return () => void server.close();
}

/** Returns a process other than this one that has announced itself as a holder. */
export function findOtherHolder(path: string): Holder | undefined {
  const names = namesOf(path);
  if (names === undefined) return undefined;
  const sockets = orUndefined(() => readFileSync('/proc/net/unix', 'latin1')) ?? '';
  return sockets
    .matchAll(new RegExp(` @${names.volume}/(\\d+)/(\\d+)/`, 'g'))
    .map(([, container, pid]) => ({ pid: Number(pid), isInOtherContainer: container !== names.container }))
    .find(({ pid, isInOtherContainer }) => isInOtherContainer || pid !== process.pid);
}

/** A copy of a volume has another inode, and so another name. */
function namesOf(path: string): { readonly volume: string; readonly container: string } | undefined {
  if (process.platform !== 'linux') return undefined;
  return orUndefined(() => {
    const { dev, ino } = statSync(dataFile(path), { bigint: true });
    return { volume: `troupe/${dev}/${ino}`, container: String(statSync('/proc/self/ns/pid').ino) };
  });
}

/** `/proc` may be absent, and a new volume has no data file yet. */
function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
