/**
 * The entry point of a compute pool thread, if the main thread loaded Troupe as an ES module.
 *
 * piscina loads this file with `require`. A loader such as tsx would then compile static imports to CommonJS, and the
 * task's module would import a second copy of Troupe. A dynamic import always loads the ES module.
 */

import type { ThreadReply, ThreadRequest } from './thread-request.ts';

const loading = import('./compute-task.ts');

export async function work(request: ThreadRequest): Promise<ThreadReply> {
  return (await loading).work(request);
}
