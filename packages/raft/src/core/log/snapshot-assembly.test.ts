import { Random } from '@troupe/protocol/testing';
import { expect, it } from 'vitest';
import { addChunk, createAssembly } from './snapshot-assembly.ts';

it('is complete after the last chunk, for any chunk sizes, and copies little per chunk', () => {
  const random = new Random(1);
  for (let round = 0; round < 2_000; round++) {
    const bytes = Uint8Array.from({ length: 1 + random.below(60) }, (_, at) => at);
    const chunkMax = 1 + random.below(20);
    const assembly = createAssembly(bytes.length);
    while (assembly.received < bytes.length) {
      const { moved, received } = assembly;
      const chunk = bytes.slice(received, received + 1 + random.below(chunkMax));
      addChunk(assembly, chunk);
      expect(assembly.moved - moved).toBeLessThan(chunk.length + chunkMax);
    }
    expect(assembly.whole).toEqual(bytes);
    expect(assembly.early).toEqual([]);
  }
});

it('allocates no memory for a size that a peer only announces', () => {
  const assembly = createAssembly(2 ** 32);
  addChunk(assembly, new Uint8Array(10));
  expect(assembly.whole).toBeNull();
});
