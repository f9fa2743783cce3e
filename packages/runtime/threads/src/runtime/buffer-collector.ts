/**
 * Frees received buffers with a minor garbage collection. Buffers lie outside the heap, so they do not fill the young
 * generation. V8 would instead run a full collection for every 30 to 60 MB of them, at a cost that grows with the heap.
 */
import { setV8Flags } from '@troupe/actors/internal';

type Collect = (options?: { readonly type: 'minor' }) => void;

/** Light use changes no V8 flag. */
const BYTES_BEFORE_FIRST = 64 * 2 ** 20;
const BYTES_PER_COLLECTION = 8 * 2 ** 20;
/** Larger frames are left to V8. Freeing them one by one is slower than its full collections. */
const FRAME_BYTES_MAX = BYTES_PER_COLLECTION / 2;

// The state belongs to the thread, as the heap does.
let bytesLeft = BYTES_BEFORE_FIRST;
let collect: Collect | undefined;

/** Skips the allowance for light use. Call it on a thread whose start has changed V8 flags anyway. */
export function collectFromStart(): void {
  bytesLeft = BYTES_PER_COLLECTION;
}

/** Counts a large frame that this thread has received, and collects the buffers of earlier ones when that is due. */
export function countReceived(bytes: number): void {
  if (bytes > FRAME_BYTES_MAX) return;
  bytesLeft -= bytes;
  if (bytesLeft > 0) return;
  collect ??= loadCollect();
  bytesLeft = collect === undefined ? Number.POSITIVE_INFINITY : BYTES_PER_COLLECTION;
  collect?.({ type: 'minor' });
}

/** Returns V8's `gc` function, if the process allows that. */
export function loadCollect(): Collect | undefined {
  if (setV8Flags === undefined || process.versions['bun'] !== undefined) return undefined;
  const find = (): Collect | undefined => process.getBuiltinModule('node:vm').runInNewContext('globalThis.gc');
  // The program may have set the flag itself, and then it must stay set.
  const exposed = find();
  if (exposed !== undefined) return exposed;
  setV8Flags('--expose-gc');
  try {
    return find();
  } finally {
    setV8Flags('--no-expose-gc');
  }
}
