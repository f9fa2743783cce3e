import { Random } from '@troupe/protocol/testing';
import { expect, it } from 'vitest';
import { addChunk, createAssembly } from './snapshot-assembly.ts';

it('has all bytes in their places with the last chunk, whatever their sizes, and moves few at once', () => {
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

it('takes no memory for what a peer only says', () => {
  const assembly = createAssembly(2 ** 32);
  addChunk(assembly, new Uint8Array(10));
  expect(assembly.whole).toBeNull();
});
