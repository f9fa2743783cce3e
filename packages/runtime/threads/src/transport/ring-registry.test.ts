import { describe, expect, it } from 'vitest';
import { createRingMemory, type RingMemory, readLedger } from '../ring/index.ts';
import { PUBLISHED_FRAMES, WRITTEN_FRAMES } from '../ring/memory.ts';
import { RingRegistry } from './ring-registry.ts';

/** Returns a ring with `frames` unread frames. */
function ring(frames: number, redelivers = false): RingMemory {
  const memory = createRingMemory(1_024, { redelivers });
  const control = new Int32Array(memory.control);
  control[WRITTEN_FRAMES] = frames;
  control[PUBLISHED_FRAMES] = frames;
  expect(readLedger(memory).unread).toBe(frames);
  return memory;
}

/** Returns a registry in which nodes 1 and 2 are in their first incarnation. */
function registry(): RingRegistry {
  const rings = new RingRegistry();
  rings.begins(1, 1);
  rings.begins(2, 1);
  return rings;
}

describe('a ring with one dead end', () => {
  it('is left for the other end to settle', () => {
    for (const dead of [1, 2]) {
      const rings = registry();
      rings.made(1, { id: 'a', node: 2, life: 1, memory: ring(5) });
      expect(rings.ended(dead)).toBe(0);
      rings.settled(1, 'a');
      expect(rings.ended(3 - dead)).toBe(0);
    }
  });
});

describe('an unsettled ring with two dead ends', () => {
  it('is counted once, whichever end died first', () => {
    for (const [first, second] of [
      [1, 2],
      [2, 1],
    ] as const) {
      const rings = registry();
      rings.made(1, { id: 'a', node: 2, life: 1, memory: ring(5) });
      expect(rings.ended(first)).toBe(0);
      expect(rings.ended(second)).toBe(5);
      rings.begins(first, 2);
      expect(rings.ended(first)).toBe(0);
    }
  });

  it('is counted even if its reader has restarted without it', () => {
    const rings = registry();
    rings.made(1, { id: 'a', node: 2, life: 1, memory: ring(5) });
    expect(rings.ended(2)).toBe(0);
    rings.begins(2, 2);
    expect(rings.ended(1)).toBe(5);
  });

  it('is handed once to the next incarnation of its reader if it redelivers', () => {
    const rings = registry();
    const memory = ring(5, true);
    rings.made(1, { id: 'a', node: 2, life: 1, memory });
    expect(rings.ended(1)).toBe(0);
    // Its reader is still alive and reading it.
    expect(rings.orphanedRings(2)).toEqual([]);
    expect(rings.ended(2)).toBe(0);
    rings.begins(2, 2);
    expect(rings.orphanedRings(2)).toEqual([{ id: 'a', from: 1, memory }]);
    expect(rings.orphanedRings(2)).toEqual([]);
    // That incarnation also dies before it has read the ring.
    expect(rings.ended(2)).toBe(0);
    rings.begins(2, 3);
    expect(rings.orphanedRings(2)).toHaveLength(1);
    rings.settled(1, 'a');
    rings.ended(2);
    rings.begins(2, 4);
    expect(rings.orphanedRings(2)).toEqual([]);
  });
});

describe('a ring that its writer keeps for the next incarnation of its reader', () => {
  it('is left to the writer while the writer is alive', () => {
    const rings = registry();
    const memory = ring(5, true);
    rings.made(1, { id: 'a', node: 2, life: 1, memory });
    rings.ended(2);
    rings.begins(2, 2);
    expect(rings.orphanedRings(2)).toEqual([]);
    // The writer offers it to the new incarnation and then dies, so the reader already has it.
    rings.made(1, { id: 'a', node: 2, life: 2, memory });
    rings.ended(1);
    expect(rings.orphanedRings(2)).toEqual([]);
  });

  it('is handed to a restarted reader if the writer dies before offering it', () => {
    const rings = registry();
    rings.made(1, { id: 'a', node: 2, life: 1, memory: ring(5, true) });
    rings.ended(2);
    rings.begins(2, 2);
    rings.ended(1);
    expect(rings.orphanedRings(2)).toHaveLength(1);
  });
});

describe('ring reports from a node', () => {
  it('settle only the rings that it writes or reads', () => {
    const rings = registry();
    rings.begins(3, 1);
    rings.made(1, { id: 'a', node: 2, life: 1, memory: ring(5) });
    rings.settled(3, 'a');
    expect(rings.ended(1)).toBe(0);
    expect(rings.ended(2)).toBe(5);
  });

  it('are limited per writer', () => {
    const rings = registry();
    const memory = ring(1);
    for (let n = 0; n < 4_100; n++) rings.made(1, { id: `${n}`, node: 2, life: 1, memory });
    rings.made(2, { id: 'other', node: 1, life: 1, memory });
    expect(rings.ended(1)).toBe(0);
    expect(rings.ended(2)).toBe(4_096 + 1);
  });
});
