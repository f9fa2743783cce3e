/**
 * Flushes a pool thread's stdout and stderr, so that the output of a task or an import appears before its outcome.
 *
 * A task's module may replace these streams or wrap their `write`, and need not pass a callback on. This module loads
 * first, and keeps the originals.
 */

import { Writable } from 'node:stream';

const { stdout, stderr } = process;
const write: (this: Writable, text: string, done: () => void) => boolean = Writable.prototype.write;

/** A write to a corked stream may never finish, and one to an ended stream fails. */
const canFlush = (stream: Writable): boolean => stream.writableLength > 0 && stream.writable && !stream.writableCorked;

export const hasUnwrittenOutput = (): boolean => canFlush(stdout) || canFlush(stderr);

export function flushOutput(done: (value?: unknown) => void): void {
  flush(stdout, () => flush(stderr, done));
}

function flush(stream: Writable, done: () => void): void {
  if (canFlush(stream)) write.call(stream, '', done);
  else done();
}
