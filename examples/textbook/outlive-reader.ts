/** Ignores EPIPE, so that a program piped into `head` runs to completion and keeps its exit code. */

for (const stream of [process.stdout, process.stderr])
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
  });
