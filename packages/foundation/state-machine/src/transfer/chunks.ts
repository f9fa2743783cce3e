/** Splits a snapshot into chunks and reassembles it. A transfer can resume from any sender that has the same bytes. */
import { bytesBetween } from '../pages/paged-bytes.ts';

/**
 * A snapshot that is being received. Chunks are copied into place as they arrive, because one large copy would block
 * the thread. The full buffer is allocated only after half of the bytes have arrived, so a peer cannot consume memory
 * by announcing a size.
 * @internal
 */
export interface Assembly {
  readonly size: number;
  /** The offset of the next chunk. */
  received: number;
  /** Chunks that arrived before the buffer was allocated, oldest first. */
  readonly early: Uint8Array[];
  /** How many bytes of the early chunks have been copied into the buffer. */
  moved: number;
  whole: Uint8Array | null;
}

/** Copies the chunk that starts at `offset`. A view would keep the whole snapshot in memory, or send all of it. */
export function chunkAt(data: Uint8Array, offset: number, chunkBytes: number): Uint8Array {
  const chunk = bytesBetween(data, offset, offset + chunkBytes);
  return chunk.buffer === data.buffer ? new Uint8Array(chunk) : chunk;
}

/** Returns the digest of each chunk. A receiver that trusts this list can verify chunks from any sender. */
export function manifestOf(data: Uint8Array, chunkBytes: number, digest: (chunk: Uint8Array) => string): string[] {
  const manifest: string[] = [];
  for (let at = 0; at < data.length; at += chunkBytes) manifest.push(digest(bytesBetween(data, at, at + chunkBytes)));
  return manifest;
}

/**
 * Starts to receive a snapshot.
 *
 * @param size its size in bytes, or an upper bound if only the number of chunks is known
 */
export function createAssembly(size: number): Assembly {
  return { size, received: 0, early: [], moved: 0, whole: null };
}

/** Stores a chunk. Returns false if it is empty, is not the next one, or exceeds the size. */
export function acceptChunk(assembly: Assembly, offset: number, chunk: Uint8Array): boolean {
  const { size, received } = assembly;
  if (offset !== received || chunk.length === 0 || offset + chunk.length > size) return false;
  assembly.received += chunk.length;
  if (2 * assembly.received < size) assembly.early.push(chunk);
  // There are fewer early bytes than late ones, so the last chunk completes the buffer.
  else moveEarly(assembly, assembly.moved + chunk.length).set(chunk, offset);
  return true;
}

/** Returns the received bytes. Call it after the last chunk. */
export function assembledBytes(assembly: Assembly): Uint8Array {
  const { size, received } = assembly;
  const whole = moveEarly(assembly, received);
  return received === size ? whole : whole.subarray(0, received);
}

function moveEarly(assembly: Assembly, goal: number): Uint8Array {
  const { early } = assembly;
  assembly.whole ??= new Uint8Array(assembly.size);
  while (assembly.moved < goal && early.length > 0) {
    const next = early.shift() as Uint8Array;
    assembly.whole.set(next, assembly.moved);
    assembly.moved += next.length;
  }
  return assembly.whole;
}
