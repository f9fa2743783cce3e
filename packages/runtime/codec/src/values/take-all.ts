import { isSharedMemory } from './kinds.ts';
import { Refusal } from './refusal.ts';

/** Detaches all of the buffers or none. Detaching them one by one would lose the earlier ones if a later one failed. */
export function takeAll(buffers: ArrayBuffer[]): ArrayBuffer[] {
  try {
    return structuredClone(buffers, { transfer: buffers.filter((buffer) => !isSharedMemory(buffer)) });
  } catch (cause) {
    const advice =
      'WebAssembly memory and the pool behind small Buffers cannot be moved. Send a copy: `buffer.slice()`.';
    throw new Refusal('a moved ArrayBuffer that can not be detached', advice, undefined, cause);
  }
}
