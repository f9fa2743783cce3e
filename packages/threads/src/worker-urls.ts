/** The modules that threads start with. This file stays in the root, where the package's bundle resolves the URLs. */

export const NODE_WORKER: URL = new URL('./nodes/node-worker.ts', import.meta.url);
export const COMPUTE_WORKER: URL = new URL('./compute/compute-worker.ts', import.meta.url);
export const COMPUTE_TASK: URL = new URL('./compute/compute-task.ts', import.meta.url);
