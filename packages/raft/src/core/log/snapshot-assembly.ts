/**
 * Reassembles a log snapshot from chunks. Chunks are copied into place as they arrive, because one large copy would
 * block the thread. The full buffer is allocated only after half of the bytes have arrived, so a peer cannot consume
 * memory by announcing a size.
 */
export interface Assembly {
  readonly size: number;
  received: number;
  /** Chunks that arrived before the buffer was allocated, oldest first. */
  readonly early: Uint8Array[];
  /** How many bytes of the early chunks have been copied into the buffer. */
  moved: number;
  whole: Uint8Array | null;
}

export function createAssembly(size: number): Assembly {
  return { size, received: 0, early: [], moved: 0, whole: null };
}

export function addChunk(assembly: Assembly, chunk: Uint8Array): void {
  const { early, size } = assembly;
  const at = assembly.received;
  assembly.received += chunk.length;
  if (2 * assembly.received < size) {
    early.push(chunk);
    return;
  }
  assembly.whole ??= new Uint8Array(size);
  assembly.whole.set(chunk, at);
  // Copy as many early bytes as just arrived. There are fewer early bytes than late ones, so the last chunk completes
  // the buffer.
  const goal = assembly.moved + chunk.length;
  while (assembly.moved < goal && early.length > 0) {
    const next = early.shift() as Uint8Array;
    assembly.whole.set(next, assembly.moved);
    assembly.moved += next.length;
  }
}
