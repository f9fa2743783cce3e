/**
 * Controls the output of simulated code. Shrinking and determinism checks repeat a run many times. Their output is
 * suppressed so that it does not bury the output of the reported run.
 */

import { Writable } from 'node:stream';

/** Runs `work` with stdout and stderr suppressed. */
export async function quietly<T>(work: () => Promise<T>): Promise<T> {
  const loud = [process.stdout, process.stderr].map((stream) => [stream, stream.write] as const);
  for (const [stream] of loud) stream.write = () => true;
  try {
    return await work();
  } finally {
    for (const [stream, write] of loud) stream.write = write;
  }
}

/** Resolves once buffered output has been flushed, after which the thread can be terminated. */
export async function flushLogs(): Promise<void> {
  // A simulated module may have wrapped `write`, and need not pass the callback on.
  for (const stream of [process.stdout, process.stderr])
    if (stream.writableLength > 0)
      await new Promise((resolve) => Writable.prototype.write.call(stream, '', 'utf8', resolve));
}
