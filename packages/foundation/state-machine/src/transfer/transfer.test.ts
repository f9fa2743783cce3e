import { nodeId } from '@troupe/protocol';
import { Random } from '@troupe/protocol/testing';
import { expect, it } from 'vitest';
import { acceptChunk, assembledBytes, chunkAt, createAssembly, manifestOf } from './chunks.ts';
import { activePositions, compactionPoint, keptSnapshot, type Receivers } from './retention.ts';
import { startRetransmission, takeRetransmission } from './retransmission.ts';

it('reassembles chunks of any size, with an exact size or an upper bound, and copies little per chunk', () => {
  const random = new Random(1);
  for (let round = 0; round < 1_000; round++) {
    const bytes = Uint8Array.from({ length: 1 + random.below(60) }, (_, at) => at);
    const chunkMax = 1 + random.below(20);
    const slack = random.below(2) * random.below(80);
    const assembly = createAssembly(bytes.length + slack);
    while (assembly.received < bytes.length) {
      const { moved, received } = assembly;
      const chunk = chunkAt(bytes, received, 1 + random.below(chunkMax));
      expect(acceptChunk(assembly, received, chunk)).toBe(true);
      expect(assembly.moved - moved).toBeLessThan(chunk.length + chunkMax);
    }
    if (slack === 0) expect(assembly.early).toEqual([]);
    expect(assembledBytes(assembly)).toEqual(bytes);
  }
});

it('rejects a chunk that is repeated, early, empty or too long', () => {
  const assembly = createAssembly(6);
  const accepts = (offset: number, length: number): boolean => acceptChunk(assembly, offset, new Uint8Array(length));
  expect(accepts(0, 2)).toBe(true);
  expect([accepts(0, 2), accepts(4, 2), accepts(2, 0), accepts(2, 5)]).toEqual([false, false, false, false]);
  expect(assembly.received).toBe(2);
});

it('allocates no memory for a size that a peer only announces', () => {
  const assembly = createAssembly(2 ** 32);
  acceptChunk(assembly, 0, new Uint8Array(10));
  expect(assembly.whole).toBeNull();
});

it('lists the digest of every chunk', () => {
  expect(manifestOf(Uint8Array.of(1, 2, 3, 4, 5), 2, String)).toEqual(['1,2', '3,4', '5']);
});

it('keeps a snapshot and the log after it until the receiver stops asking', () => {
  const receivers: Receivers<string> = new Map([
    [nodeId('a'), { snapshot: 'old', position: 10, requestedAt: 5 }],
    [nodeId('b'), { snapshot: null, position: 20, requestedAt: 9 }],
  ]);
  expect([keptSnapshot(receivers, 10), keptSnapshot(receivers, 20)]).toEqual(['old', undefined]);
  expect(compactionPoint<number>(30, activePositions(receivers, 5), () => true)).toBe(10);
  expect(compactionPoint<number>(30, activePositions(receivers, 5), (position) => position > 10)).toBe(20);
  expect(activePositions(receivers, 6)).toEqual([20]);
  expect(keptSnapshot(receivers, 10)).toBeUndefined();
});

it('stops repeating messages on a slow link', () => {
  const copies: number[] = [];
  let pending = startRetransmission(0, 10);
  for (let now = 0; copies.length < 5; pending = startRetransmission(now, 10, pending)) {
    let count = 0;
    for (const answerAt = now + 200; now < answerAt; now++) if (takeRetransmission(pending, now, 10)) count++;
    copies.push(count);
  }
  expect(copies).toEqual([4, 1, 0, 0, 0]);
});
