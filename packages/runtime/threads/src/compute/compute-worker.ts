/**
 * The entry point of a compute pool thread, if the main thread loaded Troupe as an ES module.
 *
 * piscina loads this file with `require`. A loader such as tsx would then compile static imports to CommonJS, and the
 * task's module would import a second copy of Troupe. A dynamic import always loads the ES module.
 */

import type { WorkBytes } from '@troupe/actors';
import type { PostedOrder } from './start-flag.ts';

const loading = import('./compute-task.ts');

export async function work(order: PostedOrder): Promise<WorkBytes | undefined> {
  return (await loading).work(order);
}
